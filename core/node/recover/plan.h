// Chooses the shards of the new cluster, and the replica from which each gets its keys. Changes no file.
//
// The choice is made per slot, because survivors may be on either side of a split, and the newest map may be older or
// newer than all of them. A new shard is a range of slots with the same best replica and the same owner in the map:
//
//   n1, which has missed the split   |------------- shard 2 -------------|
//   n2, whose child was moved away   |---- shard 2 ----|
//   the map                          |---- shard 2 ----|---- shard 5 ----|--- shard 3 ---|
//   the new cluster                  |--- 2, from n2 --|--- 5, from n1 --| 3 unavailable |
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "core/node/recover/survivor.h"

namespace mneme::node::recover {

struct Plan {
  Report report;
  // For each of report.shards, a machine with exactly its slots; null if the shard is unavailable.
  std::vector<std::shared_ptr<kv::StateMachine>> machines;
  LogIndex last_meta_index;  // The highest index of the meta group's log of which any survivor has evidence.
};

// Splits the machines in `remains` where needed. Fails with kInvalid if one of `accepted_losses` is not a shard.
// Suspends.
Result<Plan> make_plan(Remains& remains, const Survivors& survivors, const std::set<GroupId>& accepted_losses);

}  // namespace mneme::node::recover
