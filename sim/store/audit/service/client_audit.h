// Transcripts for a healed cluster that are drawn, or that depend on its options or shard map.
//
//   payloads   RESTORE and DUMP of drawn values (payloads.h).
//   waiters    Clients of any nodes block on one key, and are served in the order of their arrival, also after a long
//              wait, when one of them has left, and when the shard has a new leader.
//   readers    A client that reads late gets all its replies. One that stops reading is disconnected.
//   keyspace   INFO counts the keys of the shards that the node leads.
//
// All functions that return a Result suspend.
#pragma once

#include "sim/store/clients/player.h"

namespace mneme::sim {

// Plays some of the above. `map`: the agreed one.
Result<void> audit_clients(KvPlayer& player, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                           const shard::Map& map);

// The flags that transcripts/flags.txt describes, --keyspace led, and a second cluster secret.
node::Config with_strict_flags(node::Config flags);
// For a machine whose node has those flags.
Result<void> audit_strict_node(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map);

// Fills all disks, or the memory of the machine's node. Then other nodes, too, must refuse writes to a shard of that
// node, but serve reads and deletions. `fill_disk(false)` makes room again.
Result<void> audit_full_node(KvPlayer& player, uint32_t machine, NodeId node, const shard::Map& map,
                             const std::function<void(bool)>& fill_disk);

// Leaves connections to the machine's node in each state in which they hold resources there, until the process ends.
Result<void> occupy_node(KvPlayer& player, uint32_t machine);

}  // namespace mneme::sim
