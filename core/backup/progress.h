// How a backup, a verification or a restore tells its caller how far it has come.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "core/store/ids.h"

namespace mneme::backup {

enum class Phase : uint8_t {
  kCheckpoint,   // The node writes a checkpoint; nothing is counted.
  kCopying,      // counts bytes
  kVerifying,    // counts keys
  kRestoring,    // counts keys
  kDownloading,  // counts the bytes of all shards
  kExporting,    // counts the keys of all shards
};

// Neither function may suspend.
struct Progress {
  // Called often. `done` and `total` are about the one shard.
  std::function<void(Phase, GroupId, uint64_t done, uint64_t total)> advanced = [](auto...) {};
  std::function<void(std::string_view warning)> warn = [](std::string_view) {};
};

}  // namespace mneme::backup
