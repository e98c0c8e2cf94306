// A node's report on its part in one attempt to reshard.
#pragma once

#include <optional>
#include <string>

#include "core/kv/upkeep/reshard.h"
#include "core/store/ids.h"

namespace mneme::node {

// Encoded in this order, little-endian; strings have a u32 length.
struct CopyStatus {
  enum class Step : uint8_t {
    kNone,  // the node copies nothing in this attempt, or has restarted
    kFirstPass,
    kChanges,
    kDone,  // its old shards are sealed, and the new ones have all of their keys
    kFailed,
    kOutrun,  // failed, because keys changed faster than it could copy them
  };

  NodeId node;
  bool drives = false;
  Step step = Step::kNone;
  uint64_t copied_keys = 0;  // in the first pass
  uint64_t all_keys = 0;     // The number of keys in the node's old shards.
  uint64_t rounds = 0;       // rises while the copy makes progress
  uint64_t passes = 0;       // Passes over the changed keys.
  uint64_t last_pass_ms = 0;
  uint64_t live_bytes = 0;  // DiskUse::live of the node.
  uint64_t free_bytes = 0;  // Free disk space, without the room that the node needs for its work.
  std::string note;         // why the copy has failed; otherwise the largest keys of the last pass
  kv::Remainder remainder;  // Set with kDone.

  std::string encoded() const;
  static std::optional<CopyStatus> decode(std::string_view bytes);
};

}  // namespace mneme::node
