// Membership changes (Raft section 6, thesis 4.3) and leadership transfer (thesis 3.10).
//
// A leader begins a change only if the previous change is committed, and an entry of its own term is committed. Joint
// changes are safe without the second condition, because each also needs a majority of the old voters. Changes of one
// server at a time are not (a bug in the thesis, found later), so the condition is kept as a second line of defence.
//
// When a joint configuration is committed, the present leader appends the final one. A leader that is not a voter in
// the final configuration continues, without counting itself towards majorities, until that is committed. Then it asks
// the most up-to-date voter to take over, and steps down. A learner that was elected (election.cc) does the same.
#include <utility>

#include "core/raft/state.h"
#include "core/store/probes.h"
#include "core/store/sites.h"

namespace mneme::raft {

namespace {

// Makes `peers` match the configuration in force. Members that stay keep their Progress.
void renew_peers(Core& c) {
  const Configuration& now = c.members.now();
  std::vector<Progress> before = std::exchange(c.peers, {});
  for (ReplicaId id : now.members()) {
    if (id == c.id) continue;
    auto known = std::find_if(before.begin(), before.end(), [&](const Progress& p) { return p.id == id; });
    Progress& p = c.peers.emplace_back();
    if (known != before.end()) {
      p = std::move(*known);
    } else {
      p.id = id;
      p.probe_from(c.log.last().next());
      p.heard = c.now;
    }
    p.votes = std::binary_search(now.voters.begin(), now.voters.end(), id);
    p.votes_outgoing = std::binary_search(now.outgoing.begin(), now.outgoing.end(), id);
  }
  const bool alone = c.alone();
  c.heartbeat_at = alone ? kNever : std::min(c.heartbeat_at, c.now + c.config.heartbeat_interval);
  c.check_at = alone ? kNever : std::min(c.check_at, c.now + c.config.election_timeout);
  if (c.transfer.to && !now.votes(c.transfer.to)) c.transfer = {};
  std::erase_if(c.restores, [&](const PendingRestore& r) { return !now.has(r.suspect); });
}

// The voter that can take over the lead soonest: the one with the longest matching log, then the one heard from last.
const Progress* transferee(const Core& c) {
  const bool takes_worst = c.chance.rarely(Site::kAnyTransferee, c.term.value);
  auto rank = [](const Progress& p) { return std::pair(p.trusted_match, p.heard); };
  const Progress* best = nullptr;
  for (const Progress& p : c.peers)
    if (p.votes && (!best || (rank(p) > rank(*best)) != takes_worst)) best = &p;
  return best;
}

// True if the configuration in force is durable on a majority of voters that are not suspect.
//
// That all voters have it, some of them suspect, is enough to commit an entry but not to leave a configuration: suspect
// voters have no vote, so the next configuration might never elect a leader, and only a leader can restore them.
bool is_held_for_sure(const Core& c) {
  auto sure = [](const Progress& p) { return std::pair(p.trusted_match.value, p.trusted_match.value); };
  return agreed(c, c.log.persisted().value, sure) >= c.members.index().value;
}

}  // namespace

void append_entry(Core& c, Entry entry) {
  const bool changes = entry.kind == EntryKind::kConfig;
  if (changes) c.members.append(entry.index, decode_configuration(*entry.payload).value());
  c.log.append(std::move(entry));
  if (changes) note_configuration(c);
}

LogPosition append_own(Core& c, EntryKind kind, std::shared_ptr<const std::string> payload) {
  note_activity(c);
  const LogPosition position{c.log.last().next(), c.term};
  if (kind == EntryKind::kData && payload) c.uncommitted_bytes += payload->size();
  append_entry(c, {position.term, position.index, kind, std::move(payload)});
  c.flush_due = true;
  return position;
}

void truncate_from(Core& c, LogIndex index) {
  c.log.truncate_from(index);
  if (!c.members.truncate_from(index)) return;
  c.probes.reached(Probe::configuration_rolled_back);
  note_configuration(c);
}

void restart_at(Core& c, LogPosition position, Configuration configuration) {
  c.log.restart_at(position, c.commit);
  c.members.restart_at(position.index, std::move(configuration));
  note_configuration(c);
}

void note_configuration(Core& c) {
  const Configuration& now = c.members.now();
  c.votes = std::binary_search(now.voters.begin(), now.voters.end(), c.id);
  c.votes_outgoing = std::binary_search(now.outgoing.begin(), now.outgoing.end(), c.id);
  if (c.role != Role::kLeader) return;
  renew_peers(c);
  settle_rounds(c);  // the replies that are still missing may be from replicas that are not voters any more
}

void settle_configuration(Core& c) {
  if (c.members.index() > c.commit || !c.committed_in_term) return;
  const Configuration& now = c.members.now();
  if ((now.joint() || !c.votes) && !is_held_for_sure(c)) return;
  if (now.joint()) {
    c.probes.reached(Probe::joint_configuration_left);
    append_own(c, EntryKind::kConfig, std::make_shared<const std::string>(encode(leave_joint(now))));
  } else if (!c.votes) {
    c.probes.reached(Probe::removed_leader_left);
    if (const Progress* next = transferee(c)) {
      c.transfer = {next->id, c.now, false};
      send_timeout_now(c);
    }
    become_follower(c, ReplicaId());
  }
}

void send_timeout_now(Core& c) {
  c.transfer.told = true;
  c.lease_forfeited = true;
  c.probes.reached(Probe::leadership_handed_over);
  send(c, message_to(c, c.transfer.to, MessageType::kTimeoutNow));
}

// The replica may have given up on the sender already (Raft::leader_gone()).
void on_timeout_now(Core& c, const Message& m) {
  if (c.role == Role::kLeader || c.term_leader != m.from || c.suspect || !may_campaign(c)) return;
  if (c.term.value + 2 >= kMaxNumber) return;
  c.transferred = true;
  start_election(c);
}

Result<LogPosition> begin_change(Core& c, const Change& change) {
  if (c.role != Role::kLeader) return fail(ErrorCode::kUnavailable, "this replica is not the leader");
  if (c.transfer.to) return fail(ErrorCode::kUnavailable, "leadership is being transferred");
  if (c.members.now().joint() || c.members.index() > c.commit) {
    c.probes.reached(Probe::second_change_refused);
    return fail(ErrorCode::kUnavailable, "another change of membership is in progress");
  }
  if (!c.committed_in_term) {
    c.probes.reached(Probe::change_before_commit_refused);
    return fail(ErrorCode::kUnavailable, "this leader has not committed an entry of its term yet");
  }
  const Configuration next = TRY(after_change(c.members.now(), change));
  if (next.joint()) c.probes.reached(Probe::joint_configuration_entered);
  return append_own(c, EntryKind::kConfig, std::make_shared<const std::string>(encode(next)));
}

Result<void> begin_transfer(Core& c, ReplicaId to) {
  if (c.role != Role::kLeader) return fail(ErrorCode::kUnavailable, "this replica is not the leader");
  if (c.transfer.to) return fail(ErrorCode::kUnavailable, "leadership is being transferred already");
  const Progress* p = to ? c.peer(to) : transferee(c);
  if (!p || !p->votes) return fail(ErrorCode::kInvalid, "leadership can only be transferred to another voter");
  note_activity(c);
  c.transfer = {p->id, c.now + c.config.election_timeout, false};
  if (p->trusted_match == c.log.last()) send_timeout_now(c);
  return {};
}

}  // namespace mneme::raft
