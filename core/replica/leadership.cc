#include "core/replica/leadership.h"

#include <fmt/format.h>

namespace mneme::replica {

namespace {

constexpr int kIgnoredTimeouts = 3;   // enough for a lease to end, and for an election
constexpr int kTransferTimeouts = 3;  // election timeouts from one transfer of leadership to the next

}  // namespace

Result<void> Leadership::hand_over(NodeId to) {
  const ReplicaId transferee = raft_.memberships().now().on(to);
  if (to && !transferee)
    return fail(ErrorCode::kInvalid, fmt::format("node {} has no replica of this group", to.value));
  auto begun = raft_.transfer(transferee, env_.clock.now());
  if (begun) {
    transfer_term_ = raft_.status().term;
    transfer_begun_ = env_.clock.now();
  }
  owner_.raft_changed();
  owner_.wake();
  return begun;
}

void Leadership::ignore_leader() {
  const Duration span = kIgnoredTimeouts * config_.raft.election_timeout;
  // Wait between two attempts: if the last one did not help, perhaps no other replica can win.
  if (raft_.status().suspect || raft_.memberships().now().joint() || env_.clock.now() < ignored_until_ + 2 * span)
    return;
  ignored_term_ = raft_.status().term;
  ignored_until_ = env_.clock.now() + span;
  raft_.leader_gone(raft_.status().leader, env_.clock.now());
  owner_.raft_changed();
  owner_.wake();
}

bool Leadership::has_just_tried_transfer() const {
  return raft_.status().transfer.to ||
         (transfer_term_ == raft_.status().term &&
          env_.clock.now() - transfer_begun_ < kTransferTimeouts * config_.raft.election_timeout);
}

void Leadership::note_change() {
  const raft::Status& now = raft_.status();
  const auto event = [&](env::TraceEvent::Kind kind) {
    return env::TraceEvent{kind, fmt::format("group {}", config_.group.value), now.term.value};
  };
  if (now.leader == now.id)
    env::log_event(env_.trace, event(env::TraceEvent::kBecameLeader), env::Level::kNotice, "raft",
                   "became leader of group {}, term {}, last log {}, commit {}", config_.group.value, now.term.value,
                   raft_.log().last().value, now.commit.value);
  else if (leader_seen_ == now.id)
    env::log_event(env_.trace, event(env::TraceEvent::kLostLeadership), env::Level::kNotice, "raft",
                   "is no longer leader of group {}, term {}", config_.group.value, now.term.value);
  else if (now.leader)
    env::log(env_.trace, env::Level::kInfo, "raft", "follows n{}, the leader of group {}, term {}",
             now.leader.node().value, config_.group.value, now.term.value);
  if (now.leader) ++storage_.activity.leader_changes;
  if (now.leader == now.id) ++storage_.activity.elections_won;
  leader_seen_ = now.leader;
  end_waits();
}

}  // namespace mneme::replica
