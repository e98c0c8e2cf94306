// Snapshots, for followers that need entries which the leader has compacted (Raft section 7).
//
// Raft only exchanges the snapshot's position. The caller transfers the files, before it steps the kSnapshot.
#include <algorithm>
#include <utility>

#include "core/raft/state.h"
#include "core/store/probes.h"

namespace mneme::raft {

void send_snapshot(Core& c, Progress& p) {
  // No checkpoint covers the missing entries yet. Until one does, probe at each heartbeat whether the follower has got
  // them otherwise: a replica of a split child gets its first state from the parent's replica on its node.
  if (c.checkpoint.index < c.log.base().index) {
    p.probe_from(std::max(p.next, c.log.base().index.next()));
    p.paused = true;
    return;
  }
  c.probes.reached(Probe::snapshot_sent);
  Message m = message_to(c, p.id, MessageType::kSnapshot);
  m.log = c.checkpoint;
  m.commit = c.commit;
  m.entries.push_back({c.checkpoint.term, c.checkpoint.index, EntryKind::kConfig,
                       std::make_shared<const std::string>(encode(c.members.at(c.checkpoint.index)))});
  p.enter_snapshot(c.checkpoint, c.now);
  send(c, std::move(m));
}

void on_snapshot(Core& c, const Message& m) {
  if (!m.log.index || !m.log.term || m.entries.front().kind != EntryKind::kConfig || !m.entries.front().payload) return;
  auto configuration = decode_configuration(*m.entries.front().payload);
  if (!configuration || !follow(c, m.from)) return;
  if (m.log.index <= c.commit) return acknowledge(c, m, {c.commit, *c.log.term_at(c.commit)});
  if (c.log.holds(m.log)) {
    raise_commit(c, m.log.index);
    return acknowledge(c, m, m.log);
  }
  // Drop the whole log: the snapshot replaces its beginning, and the rest does not follow the snapshot.
  if (c.log.last() >= m.log.index) c.probes.reached(Probe::snapshot_over_diverged_log);
  c.probes.reached(Probe::snapshot_installed);
  c.out.configuration = *configuration;
  restart_at(c, m.log, std::move(*configuration));
  c.commit = m.log.index;
  c.commit_handed_out = m.log.index;
  c.checkpoint = m.log;
  c.out.snapshot = m.log;
  acknowledge(c, m, m.log);
}

}  // namespace mneme::raft
