// The leader's side of replication (Raft 5.3, 5.4.2; flow control after etcd-io/raft) and check-quorum (thesis 6.2).
//
// Appends are made when a Ready is taken (flush()), so all proposals between two Readys share one message per follower.
//
// A new commit index travels with the next append. If no append is on its way to a follower, a heartbeat with round 0
// carries the commit index immediately. The follower does not reply to it. This costs one small message per follower
// and commit while the group has little to do, and nothing while it is busy.
#include <utility>

#include "core/raft/codec.h"
#include "core/raft/state.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::raft {

namespace {

bool must_tell_commit(const Core& c, const Progress& p) {
  return p.flow == Flow::kReplicate && p.next > c.log.last() && p.inflight() == 0 &&
         p.commit_told < std::min(c.commit, p.match);
}

bool can_append(const Core& c, const Progress& p) {
  switch (p.flow) {
    // Also without new entries: an empty append makes a replica that is no longer suspect repeat its acknowledgement,
    // which counts towards a majority this time.
    case Flow::kProbe: return !p.paused && (p.match < c.log.last() || (!p.suspect && p.trusted_match < p.match));
    case Flow::kReplicate: return p.next <= c.log.last() && p.inflight() < c.config.max_inflight_appends;
    case Flow::kSnapshot: return false;
  }
  return false;
}

Message append_message(const Core& c, const Progress& p, LogPosition after) {
  Message m = message_to(c, p.id, MessageType::kAppend);
  m.log = after;
  m.commit = c.commit;
  m.round = c.round;
  return m;
}

void send_heartbeat(Core& c, Progress& p, uint64_t round) {
  Message m = message_to(c, p.id, MessageType::kHeartbeat);
  m.commit = std::min(c.commit, p.match);
  m.round = round;
  p.commit_told = std::max(p.commit_told, m.commit);
  send(c, std::move(m));
}

// How many entries from `from` on fit in one message: at least one, if there is one.
size_t entries_that_fit(Core& c, const Progress& p, LogIndex from) {
  size_t count = 0;
  size_t bytes = 0;
  for (LogIndex i = from; i <= c.log.last(); i = i.next()) {
    bytes += encoded_size(c.log.at(i));
    if (count > 0 && bytes > c.config.max_append_bytes) break;
    ++count;
  }
  if (count > 1 && c.chance.rarely(Site::kSmallAppend, (p.id.value << 48) ^ from.value)) count = 1;
  return count;
}

// In simulations, a snapshot is sometimes sent although entries would do. In kProbe only as the first message: a
// follower whose log is longer than the checkpoint refuses the snapshot, and must then be probed with appends.
bool may_send_snapshot_early(Core& c, const Progress& p) {
  if (p.flow == Flow::kProbe && !p.first_probe) return false;
  return c.checkpoint.index > p.match && c.checkpoint.index >= c.log.base().index &&
         c.chance.rarely(p.flow == Flow::kProbe ? Site::kSnapshotFirst : Site::kEarlySnapshot,
                         (p.id.value << 48) ^ p.next.value);
}

void send_append(Core& c, Progress& p) {
  LogIndex before = p.next.prev();
  std::optional<Term> term = c.log.term_at(before);
  const bool early = term && may_send_snapshot_early(c, p);
  p.first_probe = false;
  if (!term || early) return send_snapshot(c, p);
  Message m = append_message(c, p, {before, *term});
  size_t count = entries_that_fit(c, p, p.next);
  m.entries.reserve(count);
  LogIndex tail(before.value + count);
  for (LogIndex i = p.next; i <= tail; i = i.next()) m.entries.push_back(c.log.at(i));
  p.commit_told = std::max(p.commit_told, std::min(c.commit, tail));
  if (p.flow == Flow::kProbe) {
    p.paused = true;
  } else {
    p.next = tail.next();
    p.sent_upto(tail, c.config.max_inflight_appends);
  }
  send(c, std::move(m));
}

// Handles a follower that is not suspect and refuses an append after an entry that it has acknowledged. True: the
// follower has lost the entry.
//
// Either the refusal is an old message, or the follower's disk went back to an earlier state without its knowledge (a
// restored copy, a flush that did nothing). To find out, the leader begins a new round and sends an empty append after
// `match`. A follower that has the entry accepts this append. If the follower refuses an append of the new round or a
// later one, and `match` has not risen meanwhile, it has lost the entry.
bool has_forgotten(Core& c, Progress& p, const Message& m) {
  if (p.doubt_round != 0) return m.round >= p.doubt_round;
  std::optional<Term> term = c.log.term_at(p.match);
  if (!term) return false;  // the leader has compacted the entry too, so the follower will get a snapshot
  next_round(c);
  p.doubt_round = c.round;
  send_empty_append(c, p, {p.match, *term});
  return false;
}

void on_rejected(Core& c, Progress& p, const Message& m) {
  if (p.flow == Flow::kSnapshot) return;  // the follower has not installed the snapshot yet
  if (m.log.index <= p.match) {
    // The follower lacks an entry that it has acknowledged. A suspect replica is known to have lost entries.
    if (!m.suspect) {
      if (!has_forgotten(c, p, m)) return;
      c.probes.reached(Probe::acknowledged_entries_missing);
      p.trusted_match = {};
      p.doubt_round = 0;
      p.probe_from(m.log.index.next());
    }
    p.match = {};
  }
  if (p.flow == Flow::kProbe && m.log.index != p.next.prev()) return;  // a reply to an earlier probe
  // Skip all entries of terms that the follower cannot have, instead of probing one by one (Raft 5.3, end).
  LogIndex shared = c.log.last_with_term_at_most(m.hint.index, m.hint.term).index;
  p.probe_from(std::max(p.match.next(), std::min(m.log.index, shared.next())));
  c.flush_due = true;
}

// Steps down if no majority of the voters has replied within an election timeout.
void check_quorum(Core& c) {
  auto when = [](Instant t) { return static_cast<uint64_t>(std::max<int64_t>(t.ns, 0)); };
  auto heard = [&](const Progress& p) { return std::pair(when(p.heard), when(p.heard)); };
  Instant quorum_heard{static_cast<int64_t>(agreed(c, when(c.now), heard))};
  c.check_at = quorum_heard + c.config.election_timeout;
  if (c.check_at > c.now) return;
  c.probes.reached(Probe::check_quorum_stepped_down);
  become_follower(c, ReplicaId());
}

}  // namespace

void send_empty_append(Core& c, Progress& p, LogPosition after) { send(c, append_message(c, p, after)); }

void start_leading(Core& c) {
  CHECK(c.role == Role::kCandidate);
  c.probes.reached(Probe::election_won);
  c.role = Role::kLeader;
  c.leader = c.term_leader = c.id;
  c.heartbeat_at = c.check_at = kNever;
  c.lease_forfeited = false;
  note_configuration(c);
  revoke_lease(c);
  // The group's first leader appends the first configuration, so that replicas which join later find it in the log.
  if (c.members.index())
    append_own(c, EntryKind::kNoop, nullptr);
  else
    append_own(c, EntryKind::kConfig, std::make_shared<const std::string>(encode(c.members.now())));
}

void advance_commit(Core& c) {
  auto stored = [](const Progress& p) { return std::pair(p.trusted_match.value, p.match.value); };
  LogIndex index(agreed(c, c.log.persisted().value, stored));
  if (index <= c.commit) return settle_configuration(c);
  if (c.log.term_at(index) != c.term) {
    c.probes.reached(Probe::old_term_entry_not_counted);
    return;
  }
  raise_commit(c, index);
  c.flush_due = true;
  settle_configuration(c);
}

void on_append_reply(Core& c, const Message& m) {
  Progress* p = c.role == Role::kLeader ? c.peer(m.from) : nullptr;
  if (!p) return;
  p->heard = c.now;
  p->suspect = m.suspect;
  on_round_answered(c, *p, m);
  if (m.reject) return on_rejected(c, *p, m);
  std::optional<Term> term = c.log.term_at(m.log.index);
  if (m.log.index > c.log.last() || (term && *term != m.log.term)) return;  // not an entry of ours

  bool news = m.log.index > p->match || (!m.suspect && m.log.index > p->trusted_match);
  if (m.log.index > p->match) p->doubt_round = 0;
  p->match = std::max(p->match, m.log.index);
  if (!m.suspect) p->trusted_match = std::max(p->trusted_match, m.log.index);
  p->answered_upto(m.log.index);
  if (p->flow == Flow::kProbe || (p->flow == Flow::kSnapshot && p->match >= p->snapshot.index)) p->enter_replicate();
  p->next = std::max(p->next, p->match.next());
  if (c.transfer.to == p->id && !c.transfer.told && p->trusted_match == c.log.last()) send_timeout_now(c);
  if (news) {
    advance_commit(c);
    // Committing a configuration may have changed `peers`, or made this leader step down.
    if (!(p = c.role == Role::kLeader ? c.peer(m.from) : nullptr)) return;
  }
  if (can_append(c, *p) || must_tell_commit(c, *p)) c.flush_due = true;
}

void on_heartbeat_reply(Core& c, const Message& m) {
  Progress* p = c.role == Role::kLeader ? c.peer(m.from) : nullptr;
  if (!p) return;
  p->heard = c.now;
  p->suspect = m.suspect;
  on_round_answered(c, *p, m);
  if (!p->owes_check) return;
  p->owes_check = false;
  switch (p->flow) {
    case Flow::kProbe:
      p->paused = false;
      if (can_append(c, *p)) c.flush_due = true;
      break;
    case Flow::kReplicate:
      // The follower replied to the heartbeat but has not acknowledged entries that were sent before it. They are on
      // their way to its disk, or they got lost: an empty append after them finds out. If the leader has compacted the
      // entry before it, probe instead. The empty append also makes a replica that is no longer suspect repeat its
      // acknowledgement, which counts towards a majority this time.
      if ((m.suspect ? p->match : p->trusted_match) >= p->sent_before_check) break;
      if (std::optional<Term> term = c.log.term_at(p->next.prev())) {
        send_empty_append(c, *p, {p->next.prev(), *term});
      } else {
        p->probe_from(p->match.next());
        c.flush_due = true;
      }
      break;
    case Flow::kSnapshot:
      send_empty_append(c, *p, p->snapshot);  // the snapshot may be installed and the reply lost
      break;
  }
}

void send_heartbeats(Core& c, bool timed) {
  for (Progress& p : c.peers) {
    send_heartbeat(c, p, c.round);
    if (!timed) continue;
    p.owes_check = true;
    p.sent_before_check = p.next.prev();
  }
}

void send_timed_heartbeats(Core& c) {
  c.heartbeat_at = c.now + c.config.heartbeat_interval;
  if (c.config.lease > Duration::zero()) next_round(c);
  send_heartbeats(c, true);
}

void leader_tick(Core& c) {
  if (c.now >= c.check_at) check_quorum(c);
  if (c.transfer.to && c.now >= c.transfer.until) c.transfer = {};
  if (c.role != Role::kLeader || c.now < c.heartbeat_at) return;
  for (Progress& p : c.peers) {
    if (p.flow != Flow::kSnapshot || c.now - p.snapshot_sent < kSnapshotTimeouts * c.config.election_timeout) continue;
    p.probe_from(p.match.next());
    p.paused = true;  // the snapshot is sent again only after the follower has answered a heartbeat
  }
  retry_rounds(c);
  if (!quiesce_if_idle(c)) send_timed_heartbeats(c);
}

void flush(Core& c) {
  c.flush_due = false;
  for (Progress& p : c.peers) {
    while (can_append(c, p)) send_append(c, p);
    if (must_tell_commit(c, p)) send_heartbeat(c, p, 0);
  }
}

}  // namespace mneme::raft
