// The settings that hold for a whole cluster, as the shard map stores them. Those of eviction are in eviction.h.
//
// A cluster gets them when it is founded. One that was founded before cluster version 6 takes them from its nodes after
// the upgrade (core/service/admin/config/cluster_settings.h).
#pragma once

#include <cstdint>

#include "core/store/limits.h"

namespace mneme::shard {

// What INFO, HELLO and CLUSTER tell clients. The numbers are stored.
enum class Appearance : uint8_t {
  kUndecided = 1,  // each node goes by its own flags
  kCluster,
  kStandalone,
};

struct Settings {
  uint64_t revision = 0;  // rises by one with each change; 0: the cluster has no settings yet
  Appearance appearance = Appearance::kUndecided;
  // The replication factor rises to this number as nodes join. 0: the operator has set the factor.
  uint32_t replicas = 0;
  // True if the stored user `default` has all its passwords. Otherwise each node adds the one of its own flags.
  bool has_passwords = false;
  uint32_t databases = limits::kDatabases;  // only rises, so no key is ever out of reach

  bool operator==(const Settings&) const = default;
};

}  // namespace mneme::shard
