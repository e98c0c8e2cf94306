// Leads one attempt to reshard (core/shard/layout.h), on the node that has begun it.
//
//   1. Start the copiers (shard_copier.h), and wait until each needs little time for a pass over the changed keys.
//   2. Raise a barrier, so that all cross-shard transactions end. Then seal the old shards. Clients wait from here on.
//   3. Wait for the last pass of each copier, and give the new shards the rest of the old ones' state.
//   4. Commit in the shard map.
//
// If a step fails, or the pause reaches its limit, it aborts instead.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "core/control/reconciler.h"
#include "core/service/local_node.h"
#include "core/service/routing/router.h"
#include "core/service/upkeep/reshard/copy_status.h"

namespace mneme::node {

class ReshardDriver {
 public:
  using Statuses = std::map<NodeId, CopyStatus>;  // Has only the nodes that have answered.
  // Asks the nodes in `only`, or all if that is null. With `starts`, the sources among them begin to copy. Suspends.
  using Ask = std::function<Statuses(bool starts, const std::set<NodeId>* only)>;

  // The node's map has the staged shards of the attempt. All references outlive this object.
  ReshardDriver(const LocalNode& local, Router& router, Reconciler& reconciler, Ask ask);

  // Suspends until the shard map shows the end of the attempt.
  void run();

 private:
  // The error kUnavailable interrupts the attempt; any other gives it up.
  Result<void> await_copiers();
  Result<void> check_copiers(const Statuses& statuses);
  Result<bool> can_pause(const Statuses& statuses) const;
  Result<void> finish_copy(ClusterBarrier& barrier, Instant deadline);
  Result<void> seal(Instant deadline);
  Result<kv::Remainder> await_last_passes(Instant deadline);
  Result<void> settle(const kv::Remainder& remainder, Instant deadline);
  void end(const shard::ReshardEnd& how);
  bool is_under_way() const { return local_.map.map().layout().is_under_way(attempt_); }
  Instant now() const { return local_.env.clock.now(); }

  struct Progress {
    uint64_t rounds = 0;
    Instant advanced_at;
    Instant answered_at;
  };

  const LocalNode& local_;
  Router& router_;
  Reconciler& reconciler_;
  const Ask ask_;
  const uint64_t attempt_;
  const shard::ReshardPlan plan_;
  std::vector<GroupId> staged_;
  std::set<NodeId> copiers_;
  std::map<NodeId, Progress> progress_;  // One for each of `copiers_`.
};

}  // namespace mneme::node
