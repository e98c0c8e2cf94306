#include "core/transport/hand_over.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/store/tuning.h"
#include "core/transport/replacing.h"

namespace mneme::node {

namespace {
// A transfer that fails has stopped writes for an election timeout. So a leader that still serves tries only once in
// this many election timeouts.
constexpr int kRetryTimeouts = 4;
}  // namespace

// A starved leader may run often enough for heartbeats, and too seldom to complete a transfer.
void HandOver::leave_starved_leaders() {
  const Instant now = env_.clock.now();
  const std::map<GroupId, Instant> before = std::exchange(leave_at_, {});
  for (const auto& [group, replica] : replicas_.all()) {
    const raft::Status& status = replica->raft().status();
    if (!status.leader || status.leader == status.id || !liveness_.symptoms_of(status.leader.node()).starved) continue;
    const auto& voters = replica->raft().memberships().now().voters;
    std::vector<Symptoms> heard;
    for (const ReplicaId voter : voters)
      if (liveness_.is_heard(voter.node())) heard.push_back(liveness_.symptoms_of(voter.node()));
    if (!can_replace(liveness_.symptoms_of(status.leader.node()), heard, voters.size())) continue;
    const Instant at = leave_at_[group] = before.contains(group) ? before.at(group) : now + config_.election_timeout;
    if (now >= at) replica->leadership().ignore_leader();
  }
}

void HandOver::review() {
  leave_starved_leaders();
  const bool is_unfit = sickness_.own().severity() > 0 || sickness_.own().lagging;
  const bool was_unfit = std::exchange(was_unfit_, is_unfit);
  if (!was_unfit && !is_unfit) return;
  if (!is_unfit) retry_at_.clear();
  for (const auto& [group, replica] : replicas_.all()) {
    const raft::Raft& raft = replica->raft();
    const bool gives_way =
        std::ranges::any_of(raft.memberships().now().voters, [this](ReplicaId voter) { return is_less_sick(voter); });
    if (gives_way != raft.status().reluctant)
      replica->notify_raft([gives_way](raft::Raft& own, Instant) { own.set_reluctant(gives_way); });
    if (raft.status().role == raft::Role::kLeader)
      transfer(*replica);
    else if (sickness_.own().is_disabled())
      replica->give_up_calls();
  }
}

bool HandOver::is_less_sick(ReplicaId voter) const {
  return sickness_.reaches(voter.node()) && liveness_.symptoms_of(voter.node()).severity() < sickness_.own().severity();
}

// Returns 0 if no voter is suitable.
ReplicaId HandOver::transferee(const replica::Replica& replica) const {
  const raft::Raft& raft = replica.raft();
  const std::pair own(sickness_.own().severity(), sickness_.own().lagging && replica.backlog().is_behind());
  const auto unfitness = [this](ReplicaId voter) {
    const Symptoms symptoms = liveness_.symptoms_of(voter.node());
    return std::pair(symptoms.severity(), symptoms.lagging);
  };
  ReplicaId best;
  for (const ReplicaId voter : raft.memberships().now().voters) {
    if (!sickness_.reaches(voter.node()) || unfitness(voter) >= own) continue;
    if (!raft.can_take_over(voter, env_.tuning.caught_up_entries)) continue;
    if (best && unfitness(voter) > unfitness(best)) continue;
    // A voter with a shorter log may need a snapshot, which a sick disk cannot deliver.
    if (!best || unfitness(voter) < unfitness(best) || raft.match_index(voter) > raft.match_index(best)) best = voter;
  }
  return best;
}

void HandOver::transfer(replica::Replica& replica) {
  const ReplicaId to = transferee(replica);
  if (!to) return;
  CHECK(liveness_.symptoms_of(to.node()).severity() <= sickness_.own().severity());
  const Instant now = env_.clock.now();
  Instant& retry_at = retry_at_.try_emplace(replica.group(), now).first->second;
  const bool still_serves = !sickness_.own().is_disabled();
  if ((now < retry_at && still_serves) || !replica.leadership().hand_over(to.node())) return;
  retry_at = now + kRetryTimeouts * config_.election_timeout;
  env::log(env_.trace, env::Level::kNotice, "health", "this node is {}, so it hands group {} over to n{}",
           sickness_.own().severity() > 0 ? "sick" : "behind", replica.group().value, to.node().value);
}

}  // namespace mneme::node
