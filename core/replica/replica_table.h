// The replicas of this node by group, and the calls that wait for replicas on other nodes.
//
// ReplicaManager adds and removes replicas; every other part of the node only looks them up here. The table exists, and
// is empty, before the node has opened its log.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "core/fiber/sync.h"
#include "core/replica/pending_forwards.h"
#include "core/replica/replica.h"

namespace mneme::replica {

class ReplicaTable {
 public:
  explicit ReplicaTable(fiber::Scheduler& scheduler) : changed_(scheduler) {}

  // Null: this node has no replica of the group. Valid until the caller suspends; a caller that suspends uses hold().
  Replica* find(GroupId group) const;
  std::shared_ptr<Replica> hold(GroupId group) const;
  const std::map<GroupId, std::shared_ptr<Replica>>& all() const { return replicas_; }
  bool has_leader_of(GroupId group) const;  // as far as the replica here knows
  size_t bytes_used() const;                // of all state machines
  // The entry of `node` in the shard map that the meta group's log leads to, including entries that are not committed
  // yet. Nothing if there is none, or no replica of the meta group here. Reads all entries that are not applied.
  std::optional<shard::Node> logged_node(NodeId node) const;

  void add(std::shared_ptr<Replica> replica) {
    forwards_.entries_skipped(replica->group());
    replicas_[replica->group()] = std::move(replica);
  }
  void remove(GroupId group) { replicas_.erase(group); }
  void clear() { replicas_.clear(); }
  PendingForwards& forwards() { return forwards_; }

  // What happened to another node. The replicas and the waiting calls react to it:
  void connection_lost(NodeId node);
  void silent(NodeId node);             // nothing was heard of it for an election timeout
  void fell_silent(NodeId node);        // the same, for the first time since it was heard
  void process_ended(NodeId node);      // its process has ended
  void process_restarted(NodeId node);  // another process than before runs on it

  // Announces that a replica's leader or shard has changed, or the shard map has.
  void notify_change() {
    ++changes_;
    changed_.notify_all();
  }
  // Suspends until the next announcement, but not longer than until `at`.
  void wait_for_change(fiber::TimerQueue& timers, Instant at) {
    changed_.wait_until(timers, at, [this, before = changes_] { return changes_ != before; });
  }

 private:
  PendingForwards forwards_;  // outlives the replicas, which settle calls in it
  std::map<GroupId, std::shared_ptr<Replica>> replicas_;
  uint64_t changes_ = 0;  // announcements so far
  fiber::Condition changed_;
};

}  // namespace mneme::replica
