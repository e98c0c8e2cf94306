// Changes the policy of eviction and its bound, which belong to the whole cluster (core/shard/eviction.h).
#pragma once

#include <optional>

#include "core/service/server/server.h"

namespace mneme::node {

// A field without a value leaves that setting unchanged.
struct EvictionChange {
  std::optional<shard::EvictionPolicy> policy;
  std::optional<uint64_t> max_data;

  explicit operator bool() const { return policy || max_data; }
};

// Both suspend. Errors: those of Reconciler::tell().
Result<void> change_eviction(Server& server, const EvictionChange& change);
// Gives the cluster the settings of this node's flags, once, as soon as that is possible.
void tell_eviction_flags(Server& server);

}  // namespace mneme::node
