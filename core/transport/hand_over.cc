#include "core/transport/hand_over.h"

#include <algorithm>

#include "core/base/tuning.h"

namespace mneme::node {

namespace {
// A transfer that fails has stopped writes for an election timeout. So a leader that still serves tries only once in
// so many election timeouts.
constexpr int kRetryTimeouts = 4;

// A starved leader may run often enough for heartbeats, and too seldom to complete a transfer. So healthy followers
// elect another one without its help.
void leave_starved_leaders(const replica::ReplicaTable& replicas, const Liveness& liveness) {
  for (const auto& [group, replica] : replicas.all()) {
    const ReplicaId leader = replica->raft().status().leader;
    if (leader && liveness.symptoms_of(leader.node()).starved)
      replica->notify_raft([leader](raft::Raft& raft, Instant now) { raft.leader_gone(leader, now); });
  }
}
}  // namespace

void HandOver::review() {
  const bool is_sick = sickness_.own().severity() > 0;
  if (!is_sick) leave_starved_leaders(replicas_, liveness_);
  if (!std::exchange(was_sick_, is_sick) && !is_sick) return;
  if (!is_sick) retry_at_.clear();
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

// 0: there is none.
ReplicaId HandOver::transferee(const raft::Raft& raft) const {
  const auto unfitness = [this](ReplicaId voter) {
    const Symptoms symptoms = liveness_.symptoms_of(voter.node());
    return std::pair(symptoms.severity(), symptoms.lagging);
  };
  ReplicaId best;
  for (const ReplicaId voter : raft.memberships().now().voters) {
    if (!is_less_sick(voter) || !raft.can_take_over(voter, env_.tuning.caught_up_entries)) continue;
    if (!best || unfitness(voter) < unfitness(best)) best = voter;
  }
  return best;
}

void HandOver::transfer(replica::Replica& replica) {
  const ReplicaId to = transferee(replica.raft());
  if (!to) return;
  const Instant now = env_.clock.now();
  Instant& retry_at = retry_at_.try_emplace(replica.group(), now).first->second;
  const bool still_serves = !sickness_.own().is_disabled() && !sickness_.own().starved;
  if ((now < retry_at && still_serves) || !replica.hand_over(to.node())) return;
  retry_at = now + kRetryTimeouts * config_.election_timeout;
  env::log(env_.trace, env::Level::kNotice, "health", "this node is sick, so it hands group {} over to n{}",
           replica.group().value, to.node().value);
}

}  // namespace mneme::node
