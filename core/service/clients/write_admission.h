// Refuses writes for which the replicas of a shard have no room in memory or on disk.
//
// A node must apply committed entries whatever they cost, so writes are refused before they are proposed:
//   - while the shard has no majority without voters whose disks have only the room left that flushes and compaction
//     need. A minority of such voters goes on until its disks have no room at all, and catches up later;
//   - while the sessions of a voter, which always stay in memory, take half of its budget.
// Every ping tells both, so the node that receives a write knows them of all voters. Deletions are never refused, but
// slow down if they outrun the merges on a full disk (disk_room.h).
//
// Only its execution shows whether a script deletes, so on a full disk a script enters the log with kv::kOnFullDisk.
// Such scripts can add data, so they get only half of the reserve. The other half stays for plain deletions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/base/time.h"
#include "core/kv/rows/command.h"

namespace mneme::node {

struct Clients;

// The MemoryFlags (memory.h) of this node, for its pings.
uint8_t memory_flags(const Clients& clients);

// The text of an error reply, if the command must be refused. Only commands with the flag kDenyOom are, and long ones
// whose copies for all shards have no room. Suspends while eviction makes room (data_bound.h).
// `batch_flags`: if not null, gets kv::kOnFullDisk for a script that may run with that flag.
std::optional<std::string> refusal_for_room(Clients& clients, const kv::CommandSpec& spec, kv::Args args,
                                            uint8_t* batch_flags = nullptr);

// Call before any command of a client. Suspends a deletion while DiskRoom holds it back, but at most until a second
// after its batch has `arrived`.
void slow_down_deletion(Clients& clients, const kv::CommandSpec& spec, kv::Args args, Instant arrived);

}  // namespace mneme::node
