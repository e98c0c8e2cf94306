// The operations that run while a fiber is held (holds.h). Each changes a state of the group that the fiber may have
// read before it suspended.
//
//   snapshot    the node is isolated until the leader's log has lost entries that it lacks; it installs a snapshot
//   checkpoint  the replica takes several checkpoints, so its files change and are merged
//   election    the leader is isolated until another one is elected
//   shutdown    the node begins an orderly end, which cancels the fiber
//   transfer    the leadership goes to the node, or away from it
//   split       the shard is split
//   removal     the replica is moved to another node
//   return      the same, and then a new replica is moved back
//   orphan      the shard is split, and the parent's replica is moved away at once
//
// They use only legal means: commands, faults of the network, and BUGGIFY sites.
#pragma once

#include <functional>
#include <span>
#include <string_view>

#include "sim/store/faults/faults.h"

namespace mneme::sim {

class Conflict {
 public:
  struct Kind {
    std::string_view name;
    std::string_view until;  // for traces: "its replica has installed a snapshot"
    bool by_operator;
    std::string_view needs;  // seeds in which this option is 0 do not draw the kind; empty: all do
    uint32_t weight;         // in draws
    uint64_t longest_ms;     // after which it is given up
    bool (Conflict::*is_possible)() const;
    bool (Conflict::*run)();
    std::string_view uses = {};  // names of fibers
  };
  static std::span<const Kind> kinds();

  // With the replica of `group` on the fiber's machine. `choice` selects nodes.
  Conflict(const Kind& kind, KvFaults& run, const KvReplicas& replicas, const fiber::Fiber& fiber, GroupId group,
           uint64_t choice);

  GroupId group() const { return group_; }
  bool is_possible() const { return (this->*kind_.is_possible)(); }
  // Whether it could begin now: the groups have leaders, and no other operation is in its way.
  bool is_ready() const;
  // Whether it cannot end while this fiber of the node is held.
  bool uses(const fiber::Fiber& fiber) const { return kind_.uses.contains(fiber.name()); }
  // Suspends a fiber of the world until the operation has ended. False: the time is up, or the process has crashed. The
  // fiber must be held meanwhile.
  bool run_for(WorldTime longest);

 private:
  using Condition = std::function<bool()>;

  bool is_led(GroupId group) const;
  bool can_lose_node() const;
  bool has_replica() const { return view(machine_) && replica(); }
  bool can_shut_down() const { return !fiber_.context().cancelled(); }
  bool can_operate() const;
  bool can_transfer() const { return can_operate() && other_node(true); }
  bool can_split() const;
  bool can_move() const { return can_operate() && other_node(false); }
  bool can_split_and_move() const { return can_split() && can_move(); }

  bool install_snapshot();
  bool take_checkpoints();
  bool elect();
  bool shut_down();
  bool transfer();
  bool split();
  bool move_away();
  bool move_away_and_back();
  bool split_and_move();

  bool wait_until(const Condition& done);
  bool isolate_until(uint32_t machine, const Condition& done);
  bool wait_for_leader_after(Term term);
  void keep_writing();
  void move(NodeId from, NodeId to);

  World& world() const { return run_.world(); }
  NodeId node() const { return run_.nodes().id(machine_); }
  uint32_t leader() const { return run_.nodes().leader_of(group_); }  // a machine; 0: none
  // Null if there is none. Valid until the next suspension.
  const raft::View* view(uint32_t machine) const { return run_.nodes().last_seen(machine, group_); }
  const replica::Replica* replica() const;
  const shard::Shard* shard() const { return replicas_.shape().map().shard(group_); }
  // Another running node, with a replica of the group or without; 0: there is none.
  NodeId other_node(bool member) const;

  const Kind& kind_;
  KvFaults& run_;
  const KvReplicas& replicas_;
  const fiber::Fiber& fiber_;  // dangles after a crash
  uint32_t machine_;
  uint64_t boots_;  // names the fiber's process
  GroupId group_;
  uint64_t choice_;
  WorldTime deadline_ = 0;
  WorldTime write_due_ = 0;  // see keep_writing()
};

}  // namespace mneme::sim
