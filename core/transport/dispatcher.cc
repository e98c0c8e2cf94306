#include "core/transport/dispatcher.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/executor/idle_write.h"
#include "core/kv/table/table.h"
#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/transport/backoff.h"
#include "core/transport/slow_scripts.h"

namespace mneme::node {

using replica::Outcome;

Dispatcher::Dispatcher(Env& env, const Config& config, const Identity& identity, const replica::ReplicaTable& replicas,
                       const MapCache& map, const Liveness& liveness, Forwarding& forwarding)
    : env_(env),
      config_(config),
      identity_(identity),
      replicas_(replicas),
      map_(map),
      liveness_(liveness),
      forwarding_(forwarding),
      // Begins at a random number, because the logs may still have batches that this node's previous process sent. If
      // their numbers were used again, the outcome of an old batch could be taken for that of a new one.
      last_request_(env.random.draw(Site::kRequestNumbers, identity.node.value, 0)) {}

kv::Origin Dispatcher::next_origin() {
  if (++last_request_ == 0) ++last_request_;
  return {identity_.node, identity_.incarnation, last_request_};
}

Epoch Dispatcher::epoch_of(GroupId group) const {
  const shard::Shard* shard = map_.map().live_or_staged(group);
  return shard ? shard->epoch() : Epoch();
}

// Returns:
//   1. The leader that the replica here knows. If that replica is a voter and knows none: 0, so the caller waits until
//      an election is won.
//   2. Otherwise a guess: that of note_failure(), or else the leader in the map. If that node is silent, the next
//      member.
NodeId Dispatcher::leader_of(GroupId group) {
  const replica::Replica* here = replicas_.find(group);
  if (here && here->raft().status().leader) return here->raft().status().leader.node();
  if (here && here->raft().memberships().now().votes(here->id())) return {};
  const shard::Shard* shard = map_.map().live_or_staged(group);
  if (!shard) return {};
  const auto known = guessed_leaders_.find(group);
  const NodeId guess = known != guessed_leaders_.end() ? known->second : shard->last_report.leader;
  const bool tries_any = known == guessed_leaders_.end() && env_.random.rarely(Site::kAnyRoute, last_request_);
  if (guess && liveness_.is_heard(guess) && !tries_any) return guess;
  return guessed_leaders_[group] = member_after(*shard, guess);
}

// Returns the next member in cyclic order. Skips silent and sick nodes if there are others.
NodeId Dispatcher::member_after(const shard::Shard& shard, NodeId node) const {
  const auto distance = [&](const shard::Member& member) {
    const NodeId id = member.replica.node;
    return std::tuple(!liveness_.is_heard(id), id == node, liveness_.symptoms_of(id).severity(), id.value - node.value);
  };
  return std::ranges::min(shard.configuration(), {}, distance).replica.node;
}

bool Dispatcher::has_ready_follower(GroupId group) const {
  const replica::Replica* here = replicas_.find(group);
  if (!here || here->raft().status().role != raft::Role::kFollower || !here->raft().status().leader) return false;
  return here->machine().table().contents.keys.is_resident() && !here->receiving_snapshot &&
         liveness_.symptoms_of(identity_.node) == Symptoms();
}

bool Dispatcher::seems_idle(GroupId group, const replica::Request& write) const {
  if (!kv::may_be_idle(*write.spec, write.args()) || config_.entry_version != 0) return false;
  replica::Replica* here = replicas_.find(group);
  return here != nullptr && (here->leads() || has_ready_follower(group)) && here->reads().seems_idle(write);
}

bool Dispatcher::serves(GroupId group) const {
  const shard::Shard* shard = map_.map().shard(group);
  if (shard == nullptr) return false;
  const auto works = [this](NodeId node) {
    return node && liveness_.is_heard(node) && !liveness_.symptoms_of(node).is_disabled();
  };
  int margin = 0;
  for (const shard::Member& member : shard->configuration())
    if (member.role != shard::Role::kLearner) margin += works(member.replica.node) ? 1 : -1;
  const replica::Replica* here = replicas_.find(group);
  return margin > 0 && works(here != nullptr ? here->raft().status().leader.node() : shard->last_report.leader);
}

bool Dispatcher::do_all_shards_serve() const {
  return std::ranges::all_of(map_.map().shards(), [this](const auto& entry) { return serves(entry.first); });
}

void Dispatcher::wait_if_computing(replica::Call& call) {
  wait_for_slow_script(env_, replicas_, call, config_.request_timeout);
}

void Dispatcher::announce(const replica::Call& call) const {
  if (!config_.observer) return;
  for (size_t i = 0; i < call.requests.size(); ++i)
    if (const replica::Request& request = *call.requests[i]; request.number != 0)
      config_.observer->sending(request.connection, request.number, call.origin, i);
}

NodeId Dispatcher::send(replica::Call& call, Place place, Instant deadline) {
  CHECK(call.outcome == Outcome::kPending);
  CHECK(!(call.writes && call.answers_at_once));
  call.cluster_version = map_.map().cluster_version();
  const auto may_be_old = [&call](const replica::Request* one) {
    if (call.group == shard::kMetaGroup) return one->spec->is(kv::kMeta);
    return !one->spec->is(kv::kCommitStep) && !one->meta.has_shard_lock;
  };
  if (config_.entry_version != 0 && std::ranges::all_of(call.requests, may_be_old)) {
    call.cluster_version = config_.entry_version;
    for (replica::Request* request : call.requests) {
      request->meta.flags &= ~(kv::kOnFullDisk | kv::kReportsReads);
      request->meta.is_untouching = false;
    }
  }
  replica::Replica* here = replicas_.find(call.group);
  const NodeId leader = leader_of(call.group);
  if (!leader) {
    call.settle(Outcome::kNotDone, "no leader is known");
  } else if (here && !call.writes && (leader == identity_.node || place == Place::kHere)) {
    here->read(call);
  } else if (here && leader == identity_.node) {
    if (!liveness_.refuse(*here, call)) here->proposer().propose(call);
  } else if (const bool had_link = leader == identity_.node || liveness_.is_neighbour(leader);
             leader == identity_.node || !forwarding_.send(leader, call, deadline)) {
    call.settle(Outcome::kNotDone, "the leader cannot be reached");
    // A large cluster opens its links on demand, which is no reason to try another member.
    if (!had_link && liveness_.is_neighbour(leader)) call.leader = leader;
  }
  return leader;
}

Outcome Dispatcher::outcome_without_answer(const replica::Call& call) {
  return call.writes ? Outcome::kUnknown : Outcome::kNotDone;
}

void Dispatcher::attempt(replica::Call& call, Place place, Instant deadline) {
  if (!map_.map().live_or_staged(call.group))
    return call.settle(Outcome::kNotDone,
                       map_.map().cluster() ? "the shard is unknown, or retired" : "the cluster has no shards yet");
  const auto wait_for = [&](auto&& event) {
    return fiber::with_deadline(env_.scheduler, env_.clock.timers(), deadline, [&]() -> Result<void> {
      event();
      return {};
    });
  };
  const NodeId asked = send(call, place, deadline);
  if (!asked) {
    CHECK(call.outcome == Outcome::kNotDone);
    // hold() keeps the replica in existence while this fiber waits.
    if (const auto held = replicas_.hold(call.group)) (void)wait_for([&] { held->leadership().wait_for_change(); });
    return;
  }
  if (!wait_for([&] { call.wait(); })) {
    wait_if_computing(call);
    call.settle(outcome_without_answer(call), kNoAnswer);
  }
  note_outcome(call, asked);
}

Outcome Dispatcher::execute(GroupId group, const std::vector<replica::Request*>& requests, Instant deadline) {
  for (Backoff backoff;;) {
    replica::Call call(env_.scheduler, group, next_origin(), requests);
    call.epoch = epoch_of(group);
    attempt(call, Place::kLeader, deadline);
    if (call.outcome != Outcome::kNotDone || map_.map().is_retired(group) || !backoff.sleep(env_, deadline))
      return call.outcome;
  }
}

void Dispatcher::note_outcome(const replica::Call& call, NodeId asked) {
  CHECK(call.outcome != Outcome::kPending);
  if (call.outcome == Outcome::kDone || !asked) return;
  if (call.outcome == Outcome::kUnknown) env_.trace.reached(Probe::outcome_unknown);
  note_failure(call.group, asked, call.leader);
}

// Calls to a sick node go on failing for a while, and must not displace what the dispatcher has learnt since.
void Dispatcher::note_failure(GroupId group, NodeId asked, NodeId named) {
  const shard::Shard* shard = map_.map().live_or_staged(group);
  const auto known = guessed_leaders_.find(group);
  if (!shard || (known != guessed_leaders_.end() && known->second != asked)) return;
  const NodeId next = named ? named : member_after(*shard, asked);
  if (next == shard->last_report.leader)
    guessed_leaders_.erase(group);
  else
    guessed_leaders_[group] = next;
}

}  // namespace mneme::node
