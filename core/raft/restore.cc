// Recovery of a suspect replica (raft.h; "Protocol-aware recovery for consensus-based storage").
//
//   suspect -> leader  kRestore
//   leader             remembers its last entry and begins a read round
//   leader -> suspect  kRestoreReply with that entry, when a majority has answered the round
//   suspect            is not suspect any more when its durable log equals the leader's up to that entry
//
// The read round proves that the leader still leads. Without it, an old leader could declare the replica recovered,
// although the replica had acknowledged entries to a newer leader and forgotten that leader's term. The majority that
// answers the round does not count suspect replicas. So it shares another member with every majority that this replica
// was part of, and a member that follows a newer leader does not answer.
#include <utility>

#include "core/base/hash.h"
#include "core/raft/state.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::raft {

void on_restore(Core& c, const Message& m) {
  Progress* p = c.role == Role::kLeader ? c.peer(m.from) : nullptr;
  if (!p) return;
  p->heard = c.now;
  for (PendingRestore& restore : c.restores) {
    if (restore.suspect != m.from) continue;
    if (restore.nonce == m.round) return;  // a repeated request: the reply waits for its round already
    restore = c.restores.back();
    c.restores.pop_back();
    break;
  }
  c.restores.push_back({m.from, m.round, 0, c.log.last_position()});
  // The replica may have lost entries that it acknowledged before its restart, so continue where its log ends now.
  p->match = {};
  if (p->flow != Flow::kSnapshot) {
    p->probe_from(std::min(c.log.last(), m.log.index).next());
    c.flush_due = true;
  }
}

void answer_restores(Core& c, uint64_t confirmed_round) {
  auto is_proved = [&](const PendingRestore& r) { return r.round != 0 && r.round <= confirmed_round; };
  for (const PendingRestore& restore : c.restores) {
    if (!is_proved(restore)) continue;
    Message m = message_to(c, restore.suspect, MessageType::kRestoreReply);
    m.log = restore.last;
    m.round = restore.nonce;
    send(c, std::move(m));
  }
  std::erase_if(c.restores, is_proved);
}

void ask_restore(Core& c) {
  if (!c.suspect || c.restore.target || c.clear_due || c.clear_handed_out) return;
  if (!c.restore.asked) {
    // The cause includes the time, so that a restarted process draws another value even in the same term.
    uint64_t cause = fold(c.term.value, static_cast<uint64_t>(c.now.ns));
    c.restore.nonce = c.chance.draw(Site::kRestoreNonce, c.id.value, cause);
    c.restore.asked = true;
  } else if (c.now - c.restore.asked_at < c.config.heartbeat_interval / 2) {
    return;  // heartbeats of read rounds can follow each other quickly, also those that kRestore itself causes
  }
  c.restore.asked_at = c.now;
  Message m = message_to(c, c.leader, MessageType::kRestore);
  m.log = c.log.last_position();
  m.round = c.restore.nonce;
  send_reply(c, std::move(m));
}

void on_restore_reply(Core& c, const Message& m) {
  if (c.role != Role::kFollower || c.leader != m.from || !c.restore.asked || c.restore.nonce != m.round) return;
  c.restore.target = m.log.index;
  finish_restore_if_equal(c);
}

void finish_restore_if_equal(Core& c) {
  if (!c.suspect || !c.restore.target || c.clear_due || c.clear_handed_out) return;
  LogIndex target = *c.restore.target;
  if (c.verified < target || c.log.persisted() < target || c.hard_durable.term != c.term) return;
  c.probes.reached(Probe::suspect_restored_by_leader);
  c.clear_due = true;
}

}  // namespace mneme::raft
