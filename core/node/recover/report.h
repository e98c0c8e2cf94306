// The report that the operator gets from a recovery (recover.h).
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/shard/slot_set.h"
#include "core/store/ids.h"

namespace mneme::node::recover {

// Every shard in the map needs a voter. An unavailable shard gets a nonexistent node with this address.
inline constexpr std::string_view kPlaceholderAddress = "no-survivor";

// The journal stores these values.
enum class Verdict : uint8_t {
  kComplete,       // a majority of the voters has survived intact, so the shard has every acknowledged write
  kMayLackWrites,  // the lost replicas may have acknowledged later writes
  kUnavailable,    // no replica has survived
  kEmptied,        // no replica has survived, and the operator has accepted the loss
  kSkipped,        // Like kComplete, but an entry was skipped, so later commands may have had other effects.
};

struct ShardReport {
  GroupId group;
  shard::SlotRange slots;
  Verdict verdict = Verdict::kUnavailable;
  NodeId node;                // The node with the only replica; 0 with kUnavailable.
  uint64_t keys = 0;          // in all databases, including expired ones that are not removed yet
  int64_t last_entry_ms = 0;  // the leader's wall clock at the last surviving entry, since the Unix epoch; 0: none

  bool operator==(const ShardReport&) const = default;
};

// A command of a skipped entry. Its values are left out.
struct DroppedCommand {
  GroupId group;
  LogIndex index;
  uint32_t client = 0;  // counts from 1 in each entry; the log has no names of clients
  uint8_t database = 0;
  std::string name;
  std::vector<std::string> keys;

  bool operator==(const DroppedCommand&) const = default;
};

struct Report {
  ClusterId old_cluster;
  ClusterId cluster;                // 0 in a dry run
  uint32_t old_copies = 0;          // the replication factor of the old cluster
  bool is_map_complete = false;     // If false, the last changes to users may be missing.
  std::vector<NodeId> nodes;        // the survivors, ascending
  std::vector<ShardReport> shards;  // Ordered by slots, without the meta group.
  std::vector<std::string> warnings;
  std::vector<DroppedCommand> dropped;  // The commands of one entry are adjacent, and in their original order.
};

}  // namespace mneme::node::recover
