// The operations that run while a fiber is held (holds.cc). Each changes a state of the group that the fiber may have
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

#include "core/store/sites.h"
#include "sim/store/faults/faults.h"

namespace mneme::sim {

class Conflict : public ClusterView {
 public:
  struct Kind {
    std::string_view name;
    std::string_view until;  // for traces: "its replica has installed a snapshot"
    bool by_operator;
    std::string_view needs;  // seeds in which this option is 0 do not draw the kind; empty: all do
    uint32_t weight;         // in draws
    uint64_t longest_ms;     // The conflict is given up after this time.
    bool (Conflict::*is_possible)() const;
    bool (Conflict::*run)();
    std::string_view uses = {};  // The names of the fibers that the conflict needs.
  };

  static std::span<const Kind> kinds() {
    using C = Conflict;
    static constexpr Kind kKinds[] = {
        {"snapshot", "the node has installed a snapshot", false, "", 5, 3500, &C::can_lose_node, &C::install_snapshot,
         "accept connection link log replicas"},
        {"checkpoint", "the node has taken checkpoints", false, "", 4, 1200, &C::has_replica, &C::take_checkpoints,
         "checkpoints log replicas"},
        {"election", "an isolated leader is replaced", false, "", 1, 3000, &C::can_lose_node, &C::elect},
        {"shutdown", "the node shuts down", false, "stops", 1, 2000, &C::can_shut_down, &C::shut_down},
        {"transfer", "the leadership is transferred", true, "transfers", 1, 1500, &C::can_transfer, &C::transfer},
        {"split", "the shard is split", true, "splits", 2, 1500, &C::can_split, &C::split},
        {"removal", "the replica is moved away", true, "moves", 4, 3000, &C::can_move, &C::move_away},
        {"return", "the replica is moved away and back", true, "moves", 2, 4000, &C::can_move, &C::move_away_and_back},
        {"orphan", "the shard is split and the replica moved away", true, "splits", 1, 4000, &C::can_split_and_move,
         &C::split_and_move},
    };
    return kKinds;
  }

  // The conflict concerns the replica of `group` on the fiber's machine. `choice` selects nodes.
  Conflict(const Kind& kind, KvFaults& run, const fiber::Fiber& fiber, GroupId group, uint64_t choice)
      : ClusterView(run.cluster()), kind_(kind), run_(run), fiber_(fiber), group_(group), choice_(mix(choice)) {}

  bool is_in_process(const Machine& machine) const {
    return machine.actor() == machine_ && machine.boots() == boots_ && !machine.unwinding();
  }
  GroupId group() const { return group_; }
  bool is_possible() const { return (this->*kind_.is_possible)(); }

  // Whether the conflict could begin now: the groups have leaders, and no other operation is in its way.
  bool is_ready() const {
    if (!is_possible() || !is_led(group_)) return false;
    if (kind_.by_operator) return is_led(shard::kMetaGroup) && !shard()->pending();
    return view(machine_) && view(machine_)->leader;
  }

  // Whether the conflict cannot end while this fiber of the node is held.
  bool uses(const fiber::Fiber& fiber) const { return kind_.uses.contains(fiber.name()); }

  // Suspends a fiber of the world until the operation has ended. Returns false if the time is up, or the process has
  // crashed. The node's fiber must be held meanwhile.
  bool run_for(WorldTime longest) {
    deadline_ = world_.now() + longest;
    if (!wait_until([this] { return is_ready(); })) return false;
    std::optional<ForcedCheckpoints> forced;  // gives the node's other fibers work, at which they may be held too
    if (choice_ % 2 == 1) forced.emplace(run_.machine(machine_));
    return (this->*kind_.run)();
  }

 private:
  static constexpr WorldTime kConflictPoll = 10 * kMillisecond;
  static constexpr WorldTime kConflictWritePause = 100 * kMillisecond;
  static constexpr uint64_t kMaxForcedCheckpoints = 3;
  static constexpr size_t kMaxShardsToSplit = 7;  // each further one makes the run slower

  // While this exists, the replicas of a machine take a checkpoint after each entry, and keep no entry that it covers.
  class ForcedCheckpoints {
   public:
    explicit ForcedCheckpoints(Machine& machine) : forced_(machine.forced_sites()) {
      for (const Site site : kSites) forced_.push_back(site);
    }
    ~ForcedCheckpoints() {
      for (const Site site : kSites) forced_.erase(std::ranges::find(forced_, site));
    }
    ForcedCheckpoints(const ForcedCheckpoints&) = delete;
    ForcedCheckpoints& operator=(const ForcedCheckpoints&) = delete;

   private:
    static constexpr Site kSites[] = {Site::kEarlyCheckpoint, Site::kEagerCompact};
    std::vector<Site>& forced_;
  };

  // Whether a majority follows the group's leader.
  bool is_led(GroupId group) const {
    const uint32_t machine = nodes_.leader_of(group);
    return machine != 0 && shape_.has_majority(group, [&](ReplicaId id) {
      const raft::View* seen = replicas_.last_seen(id.node(), group);
      return seen && seen->leader == nodes_.last_seen(machine, group)->id;
    });
  }

  bool can_lose_node() const {
    return has_replica() && shape_.has_majority(group_, [this](ReplicaId id) {
      return id.node() != node() && replicas_.last_seen(id.node(), group_);
    });
  }

  bool has_replica() const { return view(machine_) && replica(); }
  bool can_shut_down() const { return !fiber_.context().cancelled(); }
  bool can_operate() const { return shard() && member_on(shard()->configuration(), node()); }
  bool can_transfer() const { return can_operate() && other_node(true); }

  bool can_split() const {
    return can_operate() && shard()->slots.size() > 1 && map_.shards().size() <= kMaxShardsToSplit;
  }

  bool can_move() const { return can_operate() && other_node(false); }
  bool can_split_and_move() const { return can_split() && can_move(); }

  bool install_snapshot() {
    const LogIndex lacked = view(machine_)->last.next().next();  // one more entry may be on its way
    std::optional<ForcedCheckpoints> forced;
    const bool is_behind = isolate_until(machine_, [&] {
      const uint32_t other = leader();
      if (other == 0 || other == machine_) return false;
      forced.emplace(run_.machine(other));
      keep_writing();
      return view(other)->first > lacked;
    });
    forced.reset();
    return is_behind && wait_until([&] { return view(machine_) && view(machine_)->applied >= lacked; });
  }

  bool take_checkpoints() {
    const uint64_t last = replica()->checkpointer().id() + 1 + Fate::scale(choice_, kMaxForcedCheckpoints);
    const ForcedCheckpoints forced(run_.machine(machine_));
    return wait_until([&] {
      keep_writing();
      const replica::Replica* here = replica();
      return here && here->checkpointer().id() >= last;
    });
  }

  bool elect() {
    const uint32_t old = leader();
    const Term term = view(old)->term;
    return isolate_until(old, [&] { return leader() != 0 && leader() != old; }) && wait_for_leader_after(term);
  }

  bool shut_down() {
    run_.host().stop_for(machine_, kConflictPoll);
    return wait_until([this] { return fiber_.context().cancelled(); });
  }

  bool transfer() {
    const NodeId to = leader() == machine_ ? other_node(true) : node();
    run_.command(leader(), {"MNEME.TRANSFER", std::to_string(group_.value), std::to_string(to.value)});
    return wait_for_leader_after(view(leader())->term);
  }

  bool split() {
    const size_t slots = shard()->slots.size();
    run_.command(leader(), {"MNEME.SPLIT", std::to_string(group_.value)});
    return wait_until([&] {
      const replica::Replica* here = replica();
      return shard()->slots.size() < slots && here && here->machine().shard().slots.size() < slots;
    });
  }

  bool move_away() {
    move(node(), other_node(false));
    return wait_until([this] {
      const replica::Replica* here = replica();  // stays while its log is pinned
      return !member_on(shard()->configuration(), node()) && (!here || here->checkpointer().is_pinned());
    });
  }

  // Ends when the new replica is a member. The node cannot create it while the fiber uses the old one.
  bool move_away_and_back() {
    const NodeId other = other_node(false);
    if (!move_away() || !wait_until([this] { return !shard()->pending() && leader() != 0; })) return false;
    move(other, node());
    return wait_until([this] { return static_cast<bool>(shape_.configurations(group_).front().on(node())); });
  }

  bool split_and_move() {
    return split() && wait_until([this] { return can_move() && !shard()->pending(); }) && move_away();
  }

  bool wait_until(const std::function<bool()>& done) {
    for (Machine& machine = run_.machine(machine_); world_.now() < deadline_; world_.sleep_for(kConflictPoll)) {
      if (!is_in_process(machine) || !machine.running() || map_.is_retired(group_)) return false;
      if (done()) return true;
    }
    return false;
  }

  // Resets the connections in the end; otherwise TCP would deliver all that the machine has missed.
  bool isolate_until(uint32_t machine, const std::function<bool()>& done) {
    world_.trace().record(machine, "fault", "is isolated");
    const bool ended = wait_until([&] {
      if (done()) return true;
      run_.cut_off(uint64_t{1} << machine, world_.now() + kConflictPoll + 1);
      return false;
    });
    for (uint32_t other = 1; other <= nodes_.size(); ++other)
      if (other != machine) run_.network().reset(machine, other);
    world_.trace().record(machine, "fault", "is no longer isolated; its connections are reset");
    return ended;
  }

  bool wait_for_leader_after(Term term) {
    return wait_until([&] { return view(machine_) && view(machine_)->leader && view(machine_)->term > term; });
  }

  // Gives the group an entry now and then, because the clients may not use it. No client has the key.
  void keep_writing() {
    if (world_.now() < write_due_ || leader() == 0 || !shard()) return;
    write_due_ = world_.now() + kConflictWritePause;
    if (group_ == shard::kMetaGroup)
      return run_.command(leader(), {"MNEME.COPIES", std::to_string(map_.replication_factor())});
    if (const std::string key = key_in(shard()->slots, "absent"); !key.empty()) run_.command(leader(), {"DEL", key});
  }

  void move(NodeId from, NodeId to) {
    run_.command(nodes_.leader_of(shard::kMetaGroup), {"MNEME.MOVE", std::to_string(group_.value), "FROM",
                                                       std::to_string(from.value), "TO", std::to_string(to.value)});
  }

  NodeId node() const { return nodes_.id(machine_); }
  uint32_t leader() const { return nodes_.leader_of(group_); }  // a machine; 0: none
  // The machine's view of the group, or null if it has none. Valid until the next suspension.
  const raft::View* view(uint32_t machine) const { return nodes_.last_seen(machine, group_); }

  const replica::Replica* replica() const {
    for (const auto& each : replicas_.replicas_on(node()))
      if (each->group() == group_ && !each->is_retired()) return each.get();
    return nullptr;
  }

  const shard::Shard* shard() const { return map_.shard(group_); }

  // Returns another running node that has a replica of the group if `member`, and otherwise has none; 0 if no node
  // fits.
  NodeId other_node(bool member) const {
    std::vector<NodeId> fitting;
    for (const uint32_t machine : cluster_.serving()) {
      const shard::Node* other = map_.node(nodes_.id(machine));
      if (machine != machine_ && other && other->state == shard::NodeState::kUp &&
          member == (member_on(shard()->configuration(), other->id) != nullptr))
        fitting.push_back(other->id);
    }
    return fitting.empty() ? NodeId() : fitting[Fate::scale(choice_, fitting.size())];
  }

  const Kind& kind_;
  KvFaults& run_;
  const fiber::Fiber& fiber_;  // dangles after a crash
  uint32_t machine_ = fiber_.actor();
  uint64_t boots_ = world_.machine(machine_).boots();  // names the fiber's process
  GroupId group_;
  uint64_t choice_;
  WorldTime deadline_ = 0;
  WorldTime write_due_ = 0;  // see keep_writing()
};

}  // namespace mneme::sim
