// Judges a recovery (core/node/recover/recover.h) by what the old cluster had when its disks were copied.
//
//   - A shard has every entry that a reliable survivor had applied.
//   - A shard that is reported as complete has every entry that any replica had applied.
//   - A shard with a majority of reliable survivors is reported as complete.
//   - A shard that ends with an entry which a replica had just applied has the keys of that replica.
//   - The report has each slot once and the true numbers of keys, and no session is left.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "core/kv/machine/state_machine.h"
#include "core/node/recover/report.h"
#include "core/raft/invariants.h"
#include "sim/store/clients/backups/oracle.h"

namespace mneme::sim {

// The state of a replica between two entries.
struct ShardContents {
  LogIndex applied;
  shard::SlotSet slots;
  uint64_t keys = 0;
  uint64_t digest = 0;  // Covers only the keys.
  uint64_t sessions = 0;

  static ShardContents of(const kv::StateMachine& machine);
};

struct OldCluster {
  struct Replica {
    GroupId group;
    raft::View view;
    ShardContents contents;
    // Its disk was copied and has no damage, and its log is durable and ends with an entry of its term.
    bool is_reliable = false;
    uint64_t layout = 0;  // see core/shard/layout.h
  };
  std::vector<Replica> replicas;  // Only the replicas that were running.
  LogEnds applied;                // empty if a disk may have lost entries silently
  std::set<GroupId> with_reliable_majority;
  std::set<uint64_t> layouts;  // The layouts that the survivors and their maps may take for the live one.
};

// `started` has the shards as the new nodes have loaded them. Returns kCorrupt for a violation.
Result<void> judge_recovery(const OldCluster& old, const node::recover::Report& report,
                            const std::map<GroupId, ShardContents>& started);

}  // namespace mneme::sim
