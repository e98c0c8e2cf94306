// Quiescence: an idle group sends no heartbeats (raft.h; after CockroachDB's quiescence and TiKV's hibernate regions).
//
// The leader sends the quiesce heartbeat and becomes quiescent immediately; followers do not confirm. A follower stays
// active if it missed this heartbeat or if its log differs from the leader's. Then it replies to the heartbeat, or its
// election timer fires and it sends pre-vote requests. Either wakes the leader, which sends heartbeats again. A
// reply to an earlier heartbeat does not.
//
// A pre-vote request also wakes quiescent followers. They refuse it, like all followers that hear from their leader,
// and restart their election timers. So if the leader is dead, they elect another one an election timeout later.
//
// Each quiesce heartbeat has a new round. An active follower ignores the `quiesce` mark unless the round is higher than
// all that it has heard from this leader. So a heartbeat that arrives late or twice cannot make the follower quiescent
// again after a newer message has woken it.
#include "core/raft/state.h"
#include "core/store/probes.h"

namespace mneme::raft {

namespace {

// The group quiesces after it was idle at this many timed heartbeats in a row. With fewer, a group that has a little to
// do now and then would quiesce and wake up all the time.
constexpr int kIdleHeartbeats = 3;

bool is_in_step(const Core& c, const Progress& p) {
  return p.match == c.log.last() && p.trusted_match == c.log.last() && p.flow != Flow::kSnapshot && p.inflight() == 0 &&
         !p.suspect && !p.owes_check;
}

// True if everything in this replica's log is durable and committed, and no read waits for a reply.
bool is_settled(const Core& c) {
  return c.commit == c.log.last() && c.log.persisted() == c.log.last() && c.hard_durable == c.hard() && !c.suspect &&
         c.unstored.empty() && !reads_open(c);
}

bool is_idle(const Core& c) {
  return is_settled(c) && c.applied == c.commit && c.committed_in_term && c.votes && !c.members.now().joint() &&
         !c.transfer.to && !c.flush_due &&
         std::all_of(c.peers.begin(), c.peers.end(), [&](const Progress& p) { return is_in_step(c, p); });
}

void quiesce(Core& c) {
  c.probes.reached(c.role == Role::kLeader ? Probe::leader_quiesced : Probe::follower_quiesced);
  c.quiescent = true;
}

}  // namespace

bool quiesce_if_idle(Core& c) {
  if (!c.config.may_quiesce) return false;
  if (!is_idle(c)) {
    c.idle_heartbeats = 0;
    return false;
  }
  if (++c.idle_heartbeats <= kIdleHeartbeats) return false;
  next_round(c);
  for (Progress& p : c.peers) {
    Message m = message_to(c, p.id, MessageType::kHeartbeat);
    m.quiesce = true;
    m.log = c.log.last_position();
    m.commit = c.commit;
    m.round = c.round;
    p.commit_told = c.commit;
    send(c, std::move(m));
  }
  quiesce(c);
  return true;
}

bool quiesce_with_leader(Core& c, const Message& m, bool fresh) {
  if (!c.config.may_quiesce || !(fresh || c.quiescent)) return false;
  if (m.log != c.log.last_position() || m.commit != m.log.index || !is_settled(c)) return false;
  if (!c.quiescent) quiesce(c);
  return true;
}

void note_activity(Core& c) {
  c.idle_heartbeats = 0;
  if (!c.quiescent) return;
  c.probes.reached(Probe::quiescence_ended);
  c.quiescent = false;
  if (c.role == Role::kLeader) {
    for (Progress& p : c.peers) p.heard = c.now;
    c.heartbeat_at = c.now + c.config.heartbeat_interval;
    c.check_at = c.now + c.config.election_timeout;
  } else {
    c.leader_heard = c.now;
    c.election_at = c.now + c.election_timeout;
  }
}

void wake_up(Core& c) {
  if (!c.quiescent) return;
  note_activity(c);
  if (c.role == Role::kLeader) send_timed_heartbeats(c);
}

}  // namespace mneme::raft
