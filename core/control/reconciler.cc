#include "core/control/reconciler.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/incarnation.h"
#include "core/kv/entries/internal.h"
#include "core/store/probes.h"
#include "core/store/tuning.h"

namespace mneme::node {

namespace {

constexpr Duration kIdleInterval = 5s;

ReplicaId raft_id(const shard::Replica& replica) { return ReplicaId(replica.node, replica.generation); }

}  // namespace

void Reconciler::start(fiber::Scope& scope) {
  scope.spawn("reconciler", [this] { return keep_carrying_out(); });
  scope.spawn("reports", [this] { return keep_telling(); });
  scope.spawn("plans", [this] { return keep_planning(); });
  scope.spawn("cluster version", [this] { keep_raising_version(); });
}

// True if work is pending that no event will announce, so the caller must poll.
bool Reconciler::is_busy(const replica::Replica& replica, const shard::Shard& shard) {
  const kv::StateMachine& machine = replica.machine();
  return !replica.leads() || replica.proposer().has_change_pending() || shard.pending() || !machine.shard().begun() ||
         machine.seal() != 0 || (replica.group() == shard::kMetaGroup && !machine.map().cluster());
}

// Waits until there may be work: a group has changed, the map is newer than `version`, or an interval has passed.
// Without pending work the interval is long, because a node may have thousands of groups to look at.
void Reconciler::wait(bool busy, uint64_t version) {
  const Duration most = busy ? config_.heartbeat_interval : std::max(config_.heartbeat_interval, kIdleInterval);
  if (map_.version() == version) replicas_.wait_for_change(env_.clock.timers(), env_.clock.now() + most);
}

// --- Planning

// A plan depends only on the meta group's state, the nodes that are silent or sick, and the hub. If a plan was empty,
// there is no new one until one of these changes. With Config::balance off, the planner still gives up operations that
// cannot end.
Result<void> Reconciler::keep_planning() {
  std::optional<std::tuple<LogIndex, std::vector<NodeId>, NodeId>> last_without_work;
  for (;;) {
    env_.clock.sleep_for(env_.scheduler, env_.tuning.plan_interval);
    const replica::Replica* meta = replicas_.find(shard::kMetaGroup);
    if (meta != nullptr) note_slow_nodes();
    if (!meta || !meta->leads() || meta->machine().map().version() != map_.version()) continue;
    std::tuple seen(meta->machine().applied(), unhealthy_nodes(), liveness_.loads.hub());
    if (last_without_work == seen) continue;
    shard::Plan plan = this->plan();
    if (!config_.balance) plan.operations.clear();
    if (!plan.operations.empty() && liveness_.loads.hub()) env_.trace.reached(Probe::leaders_follow_clients);
    last_without_work.reset();
    if (plan.operations.empty() && plan.give_up.empty() && std::get<1>(seen).empty())
      last_without_work = std::move(seen);
    std::vector<shard::Command> proposals;
    for (const shard::Proposal& proposal : plan.operations) {
      env::log(env_.trace, env::Level::kNotice, "shard", "{}", proposal.reason);
      proposals.push_back(proposal.command);
      if (proposals.size() < env_.tuning.map_commands) continue;
      tell_and_log(proposals, 2 * config_.election_timeout);
      proposals.clear();
    }
    if (!proposals.empty()) tell_and_log(proposals, 2 * config_.election_timeout);
    for (const shard::GiveUp& what : plan.give_up) give_up(what);
  }
}

// Clients may wait for the version (routing/version_gate.h), so this does not wait for the next plan.
void Reconciler::keep_raising_version() {
  while (map_.map().cluster_version() < config_.cluster_version) {
    const uint64_t version = map_.version();
    const replica::Replica* meta = replicas_.find(shard::kMetaGroup);
    if (meta && meta->leads() && meta->machine().map().version() == version) raise_cluster_version();
    wait(/*busy=*/true, version);
  }
}

void Reconciler::raise_cluster_version() {
  uint32_t supported = config_.cluster_version;
  for (const auto& [id, node] : map_.map().nodes()) {
    if (id == identity_.node || node.state == shard::NodeState::kRemoved) continue;
    const uint32_t told = liveness_.cluster_version_of(id);  // 0: the node has not been heard
    supported = std::min(supported, told != 0 ? told : version_of(node.incarnation, config_.cluster_version));
  }
  if (supported <= map_.map().cluster_version()) return;
  env::log_event(env_.trace, {env::TraceEvent::kRoutine}, env::Level::kNotice, "shard",
                 "all nodes support cluster version {}; raising it", supported);
  const std::vector<shard::Command> raise{shard::RaiseClusterVersion{supported}};
  tell_and_log(raise, 2 * config_.election_timeout);
}

void Reconciler::note_slow_nodes() {
  for (const auto& [id, node] : map_.map().nodes()) {
    const Symptoms symptoms = liveness_.symptoms_of(id);
    const Instant now = env_.clock.now();
    const bool was_on_probation = probations_.has(id, now);
    probations_.note(id, symptoms.disk_slow || symptoms.starved, now);
    if (!was_on_probation && probations_.has(id, now))
      env::log(env_.trace, env::Level::kNotice, "shard",
               "node {} is slow again, so it gets no leaderships back until it has been well for {} election timeouts "
               "or longer; check its disk and CPU",
               id.value, Probations::kTimeouts);
  }
}

std::vector<NodeId> Reconciler::unhealthy_nodes() const {
  std::vector<NodeId> unhealthy;
  for (const auto& [id, node] : map_.map().nodes())
    if (!liveness_.is_heard(id) || liveness_.symptoms_of(id) != Symptoms() || probations_.has(id, env_.clock.now()))
      unhealthy.push_back(id);
  return unhealthy;
}

shard::Plan Reconciler::plan(NodeId preferred) const {
  shard::PlanOptions options;
  options.preferred = preferred;
  if (config_.balance) options.hub = liveness_.loads.hub();
  options.suspect_after_ms = static_cast<uint64_t>(config_.election_timeout / 1ms);
  std::vector<shard::Liveness> liveness;
  for (const auto& [id, node] : map_.map().nodes()) {
    // A node that this process has never heard of may have been dead for long. A disabled node counts as silent.
    const Symptoms symptoms = liveness_.symptoms_of(id);
    const bool works = liveness_.is_heard(id) && !symptoms.is_disabled();
    const auto silent_ms = static_cast<uint64_t>(std::max(liveness_.silent_for(id), liveness_.disabled_for(id)) / 1ms);
    liveness.push_back({.node = id,
                        .silent_ms = works ? 0 : std::max(silent_ms, options.suspect_after_ms + 1),
                        .sickness = symptoms.severity(),
                        .is_full = symptoms.disk_full,
                        .is_lagging = symptoms.lagging || probations_.has(id, env_.clock.now())});
  }
  options.max_pending = std::min(shard::pending_for(liveness.size()), env_.tuning.pending_operations);
  options.lost_after_ms = static_cast<uint64_t>(config_.lost_after / 1ms);
  options.split_bytes = config_.split_bytes;
  options.split_writes_per_second = config_.split_writes_per_second;
  // New sizes and loads make no new version of the map, so only the meta group's replicas have them.
  const replica::Replica* meta = replicas_.find(shard::kMetaGroup);
  const bool is_current = meta && meta->machine().map().version() == map_.version();
  return shard::plan(is_current ? meta->machine().map() : map_.map(), liveness, options);
}

// Makes the group raise its epoch, so that the step can never be made. The group's leader then reports that to the map.
void Reconciler::give_up(const shard::GiveUp& what) {
  const shard::Shard* shard = map_.map().shard(what.group);
  const shard::Operation* operation = shard ? shard->pending() : nullptr;
  if (!operation || operation->id != what.operation) return;
  env::log(env_.trace, env::Level::kNotice, "shard", "{}", what.reason);
  if (operation->step == shard::Step::kTransfer) {
    // A transfer can be abandoned without proof: a late change of leadership does no harm.
    shard::Report report = shard->last_report;
    report.slots = shard->slots;
    (void)tell({shard::AbandonOperation{operation->id, operation->step, std::move(report)}},
               env_.clock.now() + config_.election_timeout);
    return;
  }
  replica::Request raise(kv::raise_command(operation->epoch));
  dispatcher_.execute(what.group, {&raise}, env_.clock.now() + config_.election_timeout);
}

// --- Carrying out

Result<void> Reconciler::keep_carrying_out() {
  for (;;) {
    const auto map = map_.shared();
    bool busy = false;
    for (const auto& [group, replica] : replicas_.all()) {
      if (replica->raft().status().role != raft::Role::kLeader) continue;
      const shard::Shard* shard = map->shard(group);
      busy |= !shard || is_busy(*replica, *shard);
      if (shard && replica->leads()) carry_out(*replica, *shard);
      if (const shard::Shard* staged = map->staged_shards().find(group); staged && replica->leads())
        begin_staged(*replica, *staged, map->layout());
    }
    wait(busy, map->version());
  }
}

void Reconciler::begin_staged(replica::Replica& replica, const shard::Shard& shard, const shard::Layout& layout) {
  if (replica.machine().shard().begun() || replica.proposer().has_change_pending()) return;
  replica.proposer().propose_internal(
      kv::begin_command(shard.epoch(), shard.slots, layout.staged->plan.rules, layout.attempts));
}

void Reconciler::carry_out(replica::Replica& replica, const shard::Shard& shard) {
  if (replica.proposer().has_change_pending()) return;
  const kv::StateMachine& machine = replica.machine();
  if (!machine.shard().begun()) {
    // The map still has the slots that the group got when the cluster was founded. They change only after the group has
    // begun.
    if (shard.epoch() == Epoch(1))
      replica.proposer().propose_internal(kv::begin_command(Epoch(1), shard.slots, map_.map().slot_rules()));
    return;
  }
  if (machine.seal() != 0 && map_.map().layout().has_ended(machine.seal()))
    return replica.proposer().propose_internal(kv::unseal_command(machine.seal()));
  if (replica.group() == shard::kMetaGroup && !machine.map().cluster()) {
    return replica.proposer().propose_internal(kv::map_command(map_.map().founding()));
  }
  const shard::Operation* operation = shard.pending();
  if (operation && machine.shard().epoch == operation->epoch) make_step(replica, *operation);
}

// True if the learner could vote now: its node is not silent, and its log has nearly all committed entries.
bool Reconciler::is_ready(const replica::Replica& replica, const shard::Replica& learner) const {
  return replica.followers().has_caught_up(raft_id(learner)) &&
         liveness_.silent_for(learner.node) < config_.election_timeout;
}

// Whether the group can still commit entries after a change of its voters that removes `without` and adds `with`.
//
//   kGood    a majority of the new voters is alive: the voter has answered this leader (until then, a message that was
//            heard from its node may be old), and its node was heard of within an election timeout
//   kNotNow  no such majority: the group could commit nothing after the change, not even its reversal, so wait
//   kNone    so many voters are lost (silent for Config::lost_after) that the others are no majority
Reconciler::Prospect Reconciler::prospect(const raft::Raft& raft, ReplicaId without, ReplicaId with) const {
  size_t voters = 0;
  size_t heard = 0;
  size_t not_lost = 0;
  auto count = [&](ReplicaId id) {
    const Duration silence = id.node() == identity_.node ? Duration(0) : liveness_.silent_for(id.node());
    ++voters;
    const bool answers = id.node() == identity_.node || (raft.match_index(id) && silence < config_.election_timeout);
    heard += answers && !liveness_.symptoms_of(id.node()).is_disabled();
    not_lost += silence < config_.lost_after;
  };
  for (ReplicaId id : raft.memberships().now().voters)
    if (id != without) count(id);
  if (with) count(with);
  if (heard > voters / 2) return Prospect::kGood;
  return not_lost > voters / 2 ? Prospect::kNotNow : Prospect::kNone;
}

void Reconciler::make_step(replica::Replica& replica, const shard::Operation& operation) {
  const raft::Configuration& now = replica.raft().memberships().now();
  const ReplicaId source = raft_id(operation.source);
  const ReplicaId target = raft_id(operation.target);
  const bool adds = operation.step == shard::Step::kSwap || operation.step == shard::Step::kPromote;
  const bool removes = operation.step == shard::Step::kSwap || operation.step == shard::Step::kRemove;
  if (adds || removes) {
    const Prospect after = prospect(replica.raft(), removes ? source : ReplicaId(), adds ? target : ReplicaId());
    if (after == Prospect::kNone) {
      // A pending operation blocks all others on the shard, such as the replacement of lost replicas.
      env::log(env_.trace, env::Level::kNotice, "shard",
               "abandoning operation {} on group {} at step {}: too many of the remaining voters are lost",
               operation.id.value, replica.group().value, shard::name_of(operation.step));
      return replica.proposer().propose_internal(kv::raise_command(operation.epoch));
    }
    if (after != Prospect::kGood) return;
  }
  if (adds && !is_ready(replica, operation.target)) return;
  Result<void> made;
  switch (operation.step) {
    case shard::Step::kAddLearner: made = replica.proposer().change({.add = {target}}); break;
    case shard::Step::kSwap: made = replica.proposer().change({.promote = {target}, .remove = {source}}); break;
    case shard::Step::kPromote: made = replica.proposer().change({.promote = {target}}); break;
    case shard::Step::kRemove: made = replica.proposer().change({.remove = {source}}); break;
    case shard::Step::kTransfer:
      // During a transfer a leader accepts no proposals. In the meta group these include the one that abandons the
      // transfer, so the target must be alive. A target that is sicker would hand the leadership back.
      if (operation.target.node != identity_.node && !replica.leadership().has_just_tried_transfer() &&
          liveness_.silent_for(operation.target.node) < config_.election_timeout &&
          liveness_.symptoms_of(operation.target.node).severity() <= liveness_.symptoms_of(identity_.node).severity())
        made = replica.leadership().hand_over(operation.target.node);
      break;
    case shard::Step::kSplit:
      replica.proposer().propose_internal(
          kv::split_command({.epoch = operation.epoch,
                             .at = operation.action.at,
                             .child = operation.child,
                             .operation = operation.id,
                             .configuration = raft::encode(raft::first_of_child(now))}));
      break;
  }
  if (!made)
    env::log(env_.trace, env::Level::kDebug, "shard", "operation {} on group {}, step {}: {}", operation.id.value,
             replica.group().value, shard::name_of(operation.step), made.error().message);
}

}  // namespace mneme::node
