#include "core/transport/hand_over.h"

#include <algorithm>

#include "core/base/tuning.h"

namespace mneme::node {

namespace {
// A transfer that fails has stopped writes for an election timeout. So a leader that still serves tries only once in
// so many election timeouts.
constexpr int kRetryTimeouts = 4;
}  // namespace

void HandOver::review() {
  const bool is_unfit = sickness_.own().severity() > 0 || sickness_.own().lagging;
  if (!std::exchange(was_unfit_, is_unfit) && !is_unfit) return;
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

// 0: there is none.
ReplicaId HandOver::transferee(const replica::Replica& replica) const {
  const raft::Raft& raft = replica.raft();
  // Raft elects by the log alone, and a new leader serves nothing until it has applied the entries of earlier terms.
  const bool is_behind = sickness_.own().lagging && raft.status().committed_in_term && !replica.leads();
  const std::pair own(sickness_.own().severity(), is_behind);
  const auto unfitness = [this](ReplicaId voter) {
    const Symptoms symptoms = liveness_.symptoms_of(voter.node());
    return std::pair(symptoms.severity(), symptoms.lagging);
  };
  ReplicaId best;
  for (const ReplicaId voter : raft.memberships().now().voters) {
    if (!sickness_.reaches(voter.node()) || unfitness(voter) >= own) continue;
    if (!raft.can_take_over(voter, env_.tuning.caught_up_entries)) continue;
    if (!best || unfitness(voter) < unfitness(best)) best = voter;
  }
  return best;
}

void HandOver::transfer(replica::Replica& replica) {
  const ReplicaId to = transferee(replica);
  if (!to) return;
  const Instant now = env_.clock.now();
  Instant& retry_at = retry_at_.try_emplace(replica.group(), now).first->second;
  const bool still_serves = !sickness_.own().is_disabled();
  if ((now < retry_at && still_serves) || !replica.hand_over(to.node())) return;
  retry_at = now + kRetryTimeouts * config_.election_timeout;
  env::log(env_.trace, env::Level::kNotice, "health", "this node is {}, so it hands group {} over to n{}",
           sickness_.own().severity() > 0 ? "sick" : "behind", replica.group().value, to.node().value);
}

}  // namespace mneme::node
