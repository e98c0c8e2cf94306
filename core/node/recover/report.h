// What a recovery (recover.h) tells the operator.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/shard/slot_set.h"
#include "core/store/ids.h"

namespace mneme::node::recover {

// A shard in the map needs a voter. That of an unavailable shard is a node with this address, which does not exist.
inline constexpr std::string_view kPlaceholderAddress = "no-survivor";

// The journal stores these values.
enum class Verdict : uint8_t {
  kComplete,       // a majority of the voters has survived intact, so the shard has every acknowledged write
  kMayLackWrites,  // the lost replicas may have acknowledged later writes
  kUnavailable,    // no replica has survived
  kEmptied,        // no replica has survived, and the operator has accepted the loss
  kSkipped,        // as kComplete, but without the commands of an entry, so later commands may have had other effects
};

struct ShardReport {
  GroupId group;
  shard::SlotRange slots;
  Verdict verdict = Verdict::kUnavailable;
  NodeId node;                // has the only replica now; 0 with kUnavailable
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
  bool is_map_complete = false;     // as kComplete; otherwise the last changes of users may be missing
  std::vector<NodeId> nodes;        // the survivors, ascending
  std::vector<ShardReport> shards;  // by slots, without the meta group
  std::vector<std::string> warnings;
  std::vector<DroppedCommand> dropped;  // those of an entry are adjacent, and in its order
};

}  // namespace mneme::node::recover
