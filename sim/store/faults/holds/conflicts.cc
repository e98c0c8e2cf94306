#include "sim/store/faults/holds/conflicts.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "core/base/store_sites.h"
#include "core/replica/replica.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr WorldTime kConflictPoll = 10 * kMillisecond;
constexpr WorldTime kConflictWritePause = 100 * kMillisecond;
constexpr uint64_t kMostForcedCheckpoints = 3;
constexpr size_t kMostShardsToSplit = 7;  // each further one makes the run slower
constexpr int kTriedKeys = 1000;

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

}  // namespace

std::span<const Conflict::Kind> Conflict::kinds() {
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

Conflict::Conflict(const Kind& kind, KvFaults& run, const KvReplicas& replicas, const fiber::Fiber& fiber,
                   GroupId group, uint64_t choice)
    : kind_(kind),
      run_(run),
      replicas_(replicas),
      fiber_(fiber),
      machine_(fiber.actor()),
      boots_(run.machine(machine_).boots()),
      group_(group),
      choice_(mix(choice)) {}

bool Conflict::run_for(WorldTime longest) {
  deadline_ = world().now() + longest;
  if (!wait_until([this] { return is_ready(); })) return false;
  std::optional<ForcedCheckpoints> forced;  // gives the node's other fibers work, at which they may be held too
  if (choice_ % 2 == 1) forced.emplace(run_.machine(machine_));
  return (this->*kind_.run)();
}

// --- Preconditions

// Whether a majority follows the group's leader.
bool Conflict::is_led(GroupId group) const {
  const uint32_t machine = run_.nodes().leader_of(group);
  return machine != 0 && replicas_.shape().has_majority(group, [&](ReplicaId id) {
    const raft::View* seen = replicas_.last_seen(id.node(), group);
    return seen && seen->leader == run_.nodes().last_seen(machine, group)->id;
  });
}

bool Conflict::is_ready() const {
  if (!is_possible() || !is_led(group_)) return false;
  if (kind_.by_operator) return is_led(shard::kMetaGroup) && !shard()->pending();
  return view(machine_) && view(machine_)->leader;
}

bool Conflict::can_lose_node() const {
  return has_replica() && replicas_.shape().has_majority(group_, [this](ReplicaId id) {
    return id.node() != node() && replicas_.last_seen(id.node(), group_);
  });
}

bool Conflict::can_operate() const { return shard() && member_on(shard()->configuration(), node()); }

bool Conflict::can_split() const {
  return can_operate() && shard()->slots.size() > 1 && replicas_.shape().map().shards().size() <= kMostShardsToSplit;
}

// --- Operations

bool Conflict::install_snapshot() {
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

bool Conflict::take_checkpoints() {
  const uint64_t last = replica()->checkpointer().id() + 1 + Fate::scale(choice_, kMostForcedCheckpoints);
  const ForcedCheckpoints forced(run_.machine(machine_));
  return wait_until([&] {
    keep_writing();
    const replica::Replica* here = replica();
    return here && here->checkpointer().id() >= last;
  });
}

bool Conflict::elect() {
  const uint32_t old = leader();
  const Term term = view(old)->term;
  return isolate_until(old, [&] { return leader() != 0 && leader() != old; }) && wait_for_leader_after(term);
}

bool Conflict::shut_down() {
  run_.host().stop_for(machine_, kConflictPoll);
  return wait_until([this] { return fiber_.context().cancelled(); });
}

bool Conflict::transfer() {
  const NodeId to = leader() == machine_ ? other_node(true) : node();
  run_.command(leader(), {"MNEME.TRANSFER", std::to_string(group_.value), std::to_string(to.value)});
  return wait_for_leader_after(view(leader())->term);
}

bool Conflict::split() {
  const size_t slots = shard()->slots.size();
  run_.command(leader(), {"MNEME.SPLIT", std::to_string(group_.value)});
  return wait_until([&] {
    const replica::Replica* here = replica();
    return shard()->slots.size() < slots && here && here->machine().shard().slots.size() < slots;
  });
}

bool Conflict::move_away() {
  move(node(), other_node(false));
  return wait_until([this] {
    const replica::Replica* here = replica();  // stays while its log is pinned
    return !member_on(shard()->configuration(), node()) && (!here || here->checkpointer().is_pinned());
  });
}

// Ends when the new replica is a member. The node cannot create it while the fiber uses the old one.
bool Conflict::move_away_and_back() {
  const NodeId other = other_node(false);
  if (!move_away() || !wait_until([this] { return !shard()->pending() && leader() != 0; })) return false;
  move(other, node());
  return wait_until([this] { return static_cast<bool>(replicas_.shape().configurations(group_).front().on(node())); });
}

bool Conflict::split_and_move() {
  return split() && wait_until([this] { return can_move() && !shard()->pending(); }) && move_away();
}

// --- Means

bool Conflict::wait_until(const Condition& done) {
  for (Machine& machine = run_.machine(machine_); world().now() < deadline_; world().sleep_for(kConflictPoll)) {
    if (machine.boots() != boots_ || !machine.running() || machine.unwinding()) return false;
    if (done()) return true;
  }
  return false;
}

// Resets the connections in the end; otherwise TCP would deliver all that the machine has missed.
bool Conflict::isolate_until(uint32_t machine, const Condition& done) {
  world().trace().record(machine, "fault", "is isolated");
  const bool ended = wait_until([&] {
    if (done()) return true;
    run_.cut_off(uint64_t{1} << machine, world().now() + kConflictPoll + 1);
    return false;
  });
  for (uint32_t other = 1; other <= run_.nodes().size(); ++other)
    if (other != machine) run_.network().reset(machine, other);
  world().trace().record(machine, "fault", "is no longer isolated; its connections are reset");
  return ended;
}

bool Conflict::wait_for_leader_after(Term term) {
  return wait_until([&] { return view(machine_) && view(machine_)->leader && view(machine_)->term > term; });
}

// Gives the group an entry now and then, because the clients may not use it. No client has the key.
void Conflict::keep_writing() {
  if (world().now() < write_due_ || leader() == 0 || !shard()) return;
  write_due_ = world().now() + kConflictWritePause;
  if (group_ == shard::kMetaGroup)
    return run_.command(leader(), {"MNEME.COPIES", std::to_string(replicas_.shape().map().replication_factor())});
  for (int nth = 0; nth < kTriedKeys; ++nth)
    if (const std::string key = fmt::format("absent{}", nth); shard()->slots.contains(slot_of(key)))
      return run_.command(leader(), {"DEL", key});
}

void Conflict::move(NodeId from, NodeId to) {
  run_.command(run_.nodes().leader_of(shard::kMetaGroup), {"MNEME.MOVE", std::to_string(group_.value), "FROM",
                                                           std::to_string(from.value), "TO", std::to_string(to.value)});
}

const replica::Replica* Conflict::replica() const {
  for (const auto& each : replicas_.replicas_on(node()))
    if (each->group() == group_ && !each->is_retired()) return each.get();
  return nullptr;
}

NodeId Conflict::other_node(bool member) const {
  std::vector<NodeId> fitting;
  for (const uint32_t machine : run_.cluster().serving()) {
    const shard::Node* other = replicas_.shape().map().node(run_.nodes().id(machine));
    if (machine != machine_ && other && other->state == shard::NodeState::kUp &&
        member == (member_on(shard()->configuration(), other->id) != nullptr))
      fitting.push_back(other->id);
  }
  return fitting.empty() ? NodeId() : fitting[Fate::scale(choice_, fitting.size())];
}

}  // namespace mneme::sim
