#include "sim/store/oracles/oracle.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <tuple>

#include "core/protocol/resp.h"
#include "core/replica/replica.h"
#include "sim/check/commit_order.h"
#include "sim/store/oracles/raft_spec.h"

namespace mneme::sim {

namespace {

// The reply in RESP2, as the clients of a run get it.
std::string wire(const std::string& canonical) {
  std::string out;
  protocol::downgrade(canonical, out);
  return out;
}

// The number in an error that begins with "-EXPIRED session ", which says that the session is unknown; otherwise 0.
SessionId unknown_session_of(std::string_view refusal) {
  constexpr std::string_view kBefore = "-EXPIRED session ";
  uint64_t id = 0;
  if (refusal.starts_with(kBefore))
    std::from_chars(refusal.data() + kBefore.size(), refusal.data() + refusal.size(), id);
  return SessionId(id);
}

}  // namespace

void KvOracle::violate(GroupId group, std::string property, std::string summary) {
  if (found_) return;
  found_ = true;
  violated_({.property = std::move(property), .summary = std::move(summary), .group = group});
}

void KvOracle::sending(uint64_t stream, uint64_t nth, const kv::Origin& origin, size_t position) {
  if (!violated_) return;
  admitted_[{stream, nth}].emplace_back(origin, position);
}

void KvOracle::started(NodeId node, GroupId id, const raft::Raft& raft, LogIndex applied, uint64_t digest) {
  Group& group = groups_[id];
  replica_removed(node, id);
  group.replica[node.value] = raft.status().id;
  running_.insert(node.value);
  shape_.in_force(id, raft.memberships().index(), raft.memberships().now());
  if (!violated_) return raft_changed(node, id, raft);
  if (auto wrong = group.cluster.restarted(raft)) return violate(id, "raft invariant", *wrong);
  if (auto wrong = check_suspect(node, id, raft.status())) return violate(id, "raft invariant", *wrong);
  if (applied) compare_digest(node, id, applied, digest);
  raft_changed(node, id, raft);
}

std::optional<std::string> KvOracle::check_suspect(NodeId node, GroupId group, const raft::Status& now) {
  const auto stopped = groups_[group].stopped.extract(node.value);
  if (!now.suspect) return {};
  const bool checkpoint = has_damaged_checkpoint(node, group);
  if (!damaged_.contains(node.value) && !checkpoint)
    return fmt::format("n{} is suspect, and nothing damaged its disk", node.value);
  if (!stopped || stopped.mapped().view.id != now.id || rolled_back_.contains(node.value)) return {};
  const raft::View& before = stopped.mapped().view;
  if (!before.suspect && !checkpoint && stopped.mapped().damaged_logs_found == damaged_logs_found())
    return fmt::format("n{} is suspect again, and has found no new damage", node.value);
  const raft::HardState durable = before.hard_durable;
  if (now.term < durable.term || (now.term == durable.term && durable.vote && now.vote != durable.vote))
    return fmt::format("n{} has lost its durable term {}, or its vote in it, to damage and goes on", node.value,
                       durable.term.value);
  return {};
}

void KvOracle::frame_refused(NodeId node, NodeId peer, const Error& why) {
  if (violated_)
    violate({}, "false alarm",
            fmt::format("n{} refuses an authentic frame of n{}: {}", node.value, peer.value, why.message));
}

void KvOracle::opened(const std::weak_ptr<const replica::Replica>& opened) {
  const auto replica = opened.lock();
  replicas_[{replica->id().node(), replica->group()}] = opened;
}

std::unique_ptr<replica::RaftObserver> KvOracle::observe_raft(GroupId group, const raft::Config& config,
                                                              const raft::Raft& raft) {
  if (!violated_ || !uses_specification) return nullptr;
  return raft_specification(config, RaftState::of(raft), [this, group, node = config.id.node()](std::string summary) {
    if (running_.contains(node.value)) violate(group, "raft specification", std::move(summary));
  });
}

std::vector<std::shared_ptr<const replica::Replica>> KvOracle::replicas_on(NodeId node) const {
  std::vector<std::shared_ptr<const replica::Replica>> found;
  for (auto at = replicas_.lower_bound({node, {}}); at != replicas_.end() && at->first.first == node; ++at)
    if (auto replica = at->second.lock()) found.push_back(std::move(replica));
  return found;
}

void KvOracle::raft_changed(NodeId node, GroupId id, const raft::Raft& raft) {
  // Fibers that a crash unwinds may still change their replica.
  if (found_ || !running_.contains(node.value)) return;
  const raft::View now = raft::view_of(raft);
  Group& group = groups_[id];
  auto [at, first] = group.last_seen.try_emplace(node.value, now);
  const bool configured = at->second.configuration != now.configuration || at->second.last_term != now.last_term;
  if (configured) shape_.in_force(id, now.configuration, raft.memberships().now());
  if ((now.leader && group.timed.insert(node.value).second) || first || configured) count_timed(id);
  if (!violated_) {
    at->second = now;
    return;
  }
  if (!first && now.role == raft::Role::kLeader && judge_proposal)
    for (LogIndex index = at->second.last.next(); index <= now.last; index = index.next()) {
      const raft::Entry& entry = raft.log().at(index);
      if (entry.term != now.term || (id != shard::kMetaGroup && entry.kind != raft::EntryKind::kConfig)) continue;
      if (auto wrong = judge_proposal(node, entry)) return violate(id, "target", *wrong);
    }
  if (first || at->second != now) {
    if (auto wrong = raft::check_state(raft, now)) return violate(id, "raft invariant", *wrong);
    if (auto wrong = first ? std::nullopt : raft::check_transition(at->second, raft, now))
      return violate(id, "raft invariant", *wrong);
    at->second = now;
  } else if (now.role != raft::Role::kLeader) {
    return;
  }
  if (auto wrong = group.cluster.observe(raft)) return violate(id, "raft invariant", *wrong);
  if (auto wrong = leases_ ? leases_->raft_changed(node, id, raft) : std::nullopt) return violate(id, "lease", *wrong);
  if (after_step) after_step();
}

void KvOracle::count_timed(GroupId id) {
  const std::set<uint64_t>& timed = groups_[id].timed;
  lifetimes_.majority_runs(
      id, shape_.has_majority(id, [&](ReplicaId voter) { return timed.contains(voter.node().value); }), world_time());
}

void KvOracle::replica_removed(NodeId node, GroupId group) {
  groups_[group].last_seen.erase(node.value);
  if (groups_[group].timed.erase(node.value) > 0) count_timed(group);
  if (leases_) leases_->gone(node, group);
}

void KvOracle::stopped(NodeId node) {
  for (auto& [id, group] : groups_) {
    if (const auto seen = group.last_seen.extract(node.value))
      group.stopped[node.value] = {seen.mapped(), damaged_logs_found()};
    if (group.timed.erase(node.value) > 0) count_timed(id);
  }
  if (leases_) leases_->gone(node);
  running_.erase(node.value);
}

void KvOracle::rolled_back(NodeId node) {
  rolled_back_.insert(node.value);
  for (auto& [id, group] : groups_)
    if (auto own = group.replica.find(node.value); own != group.replica.end()) group.cluster.rolled_back(own->second);
}

const raft::View* KvOracle::last_seen(NodeId node, GroupId id) const {
  auto group = groups_.find(id);
  if (group == groups_.end()) return nullptr;
  auto found = group->second.last_seen.find(node.value);
  return found == group->second.last_seen.end() ? nullptr : &found->second;
}

KvOracle::Applied& KvOracle::at(GroupId group, LogIndex index) {
  auto& log = groups_[group].log;
  if (log.size() < index.value) log.resize(index.value);
  return log[index.value - 1];
}

void KvOracle::compare_digest(NodeId node, GroupId group, LogIndex index, uint64_t digest) {
  if (!violated_) return;
  Applied& entry = at(group, index);
  // The state with which a split child begins belongs to no entry, so its digest is not known yet.
  if (entry.digest == 0) entry.digest = digest;
  if (entry.digest != digest)
    violate(group, "replica equality",
            fmt::format("n{} has another state of group {} than the first replica that applied "
                        "index {}",
                        node.value, group.value, index.value));
}

void KvOracle::applied(NodeId node, GroupId group, const raft::Entry& entry, uint64_t digest) {
  if (auto wrong = shape_.applied(group, entry); wrong && violated_) violate(group, "shape", *wrong);
  if (!violated_) return;
  if (auto wrong = leases_ ? leases_->applied(group, entry.index) : std::nullopt)
    return violate(group, "lease", *wrong);
  if (after_apply) after_apply(group, entry);
  Applied& slot = at(group, entry.index);
  if (!slot.known) {
    const uint64_t known = slot.digest;
    slot = {true, entry.kind, entry.payload, known == 0 ? digest : known, world_time(), node, entry.term};
  }
  compare_digest(node, group, entry.index, digest);
}

void KvOracle::installed(NodeId node, GroupId group, LogIndex index, uint64_t digest) {
  compare_digest(node, group, index, digest);
}

void KvOracle::shard_changed(NodeId node, GroupId group, LogIndex applied, const kv::ShardState& shard) {
  if (!violated_ || found_) return;
  if (auto wrong = shape_.shown(node, group, applied, shard)) violate(group, "shape", *wrong);
}

void KvOracle::read_served(NodeId node, GroupId group, const kv::Origin& origin, LogIndex applied) {
  if (!violated_) return;
  Execution& read = reads_[origin].emplace_back(
      Execution{.at = world_time(), .node = node, .group = group, .index = applied, .read = true});
  const auto replica = replicas_[{node, group}].lock();
  if (!replica) return;
  const raft::View view = raft::view_of(replica->raft());
  read.term = view.term;
  read.leads = view.role == raft::Role::kLeader;
  read.committed_in_term = view.commit_term == view.term;
  read.lease = view.lease;
  if (const std::vector<Applied>& log = groups_[group].log; !log.empty()) read.newest_term = log.back().term;
}

std::vector<Execution> KvOracle::executions_of(const OpRecord& record) const {
  std::vector<std::pair<kv::Origin, size_t>> batches;
  for (const auto& attempt : record.attempts)
    if (auto found = admitted_.find(attempt); found != admitted_.end())
      batches.insert(batches.end(), found->second.begin(), found->second.end());
  std::vector<Execution> all;
  for (const auto& [origin, position] : batches)
    if (auto served = reads_.find(origin); served != reads_.end())
      all.insert(all.end(), served->second.begin(), served->second.end());
  for (const auto& [id, group] : groups_) {
    std::map<SessionId, uint64_t> highest;  // sequence number so far
    for (size_t i = 0; i < group.log.size(); ++i) {
      const Applied& entry = group.log[i];
      if (!entry.known || entry.kind != raft::EntryKind::kData) continue;
      auto reader = kv::BatchReader::open(*entry.payload);
      Execution one{.at = entry.at,
                    .node = entry.node,
                    .group = id,
                    .index = LogIndex(i + 1),
                    .term = entry.term,
                    .origin = reader->header().origin};
      std::vector<std::string_view> args;
      for (size_t position = 0; reader->next(one.command, args); ++position) {
        one.highest_sequence = highest[one.command.session];
        highest[one.command.session] = std::max(one.highest_sequence, one.command.sequence);
        if (std::ranges::count(batches, std::pair(one.origin, position)) > 0) all.push_back(one);
      }
    }
  }
  std::ranges::stable_sort(all, {}, &Execution::at);
  return all;
}

std::optional<Finding> KvOracle::judge(const std::vector<OpRecord>& records) {
  Judging judging{.records = records,
                  .asked = {},
                  .placed = std::vector<bool>(records.size()),
                  .answers = std::vector<std::vector<std::string>>(records.size()),
                  .models = {},
                  .repeated = {},
                  .uncertain = {},
                  .expiry = {}};
  // Find the record for each command in a batch.
  for (size_t i = 0; i < records.size(); ++i)
    for (auto& attempt : records[i].attempts)
      if (auto found = admitted_.find(attempt); found != admitted_.end())
        for (auto& [origin, position] : found->second) judging.asked[{origin.request, position}] = i;

  std::map<GroupId, std::vector<Place>> places;
  // A split child's id is above its parent's, so the parent is replayed first.
  for (const auto& [id, group] : groups_)
    if (auto wrong = replay(judging, id, places[id])) return wrong;

  for (auto& [key, record] : judging.asked) {
    const OpRecord& op = records[record];
    if (judging.placed[record]) continue;
    if (op.outcome == ClientOutcome::kFailed) judging.placed[record] = judging.repeated.contains(record);
    if (op.outcome != ClientOutcome::kOk) continue;
    const std::vector<Executed> there = executions(judging, record);
    if (there.empty()) continue;
    // The client's reply may come from any of these executions. Take the first one with an equal reply, which is not
    // after the true one and not before the call.
    auto told = std::find_if(there.begin(), there.end(), [&](const Executed& e) { return wire(e.answer) == op.reply; });
    if (told == there.end()) told = there.begin();
    if (there.size() > 1) judging.uncertain.insert(record);
    places[told->group].push_back(told->place);
    judging.placed[record] = true;
  }
  if (judging.expiry) return judging.expiry;
  if (auto wrong = judge_answers(judging)) return wrong;
  for (auto& [group, here] : places)
    if (auto wrong = judge_order(judging, std::move(here))) return wrong;
  return std::nullopt;
}

// All executions of a record that may be executed several times, in their order. Leaders that do not know of each
// other's replies may answer the same batch of reads, and the client library sends reads again. Sorting by group is
// right, because a slot only ever moves to a group with a higher id.
std::vector<KvOracle::Executed> KvOracle::executions(Judging& judging, size_t record) {
  const OpRecord& op = judging.records[record];
  std::vector<Executed> all;
  if (auto logged = judging.repeated.find(record); logged != judging.repeated.end()) all = logged->second;
  for (auto& attempt : op.attempts) {
    auto found = admitted_.find(attempt);
    if (found == admitted_.end()) continue;
    for (auto& [origin, position] : found->second) {
      auto served = reads_.find(origin);
      if (served == reads_.end()) continue;
      for (const Execution& read : served->second) {
        const GroupId group = read.group;
        const LogIndex index = read.index;
        all.push_back({group, {index, true, position, record}, judging.models[group].read(index, op.args)});
        const Lifetime life = judging.models[group].lifetime(index, op.args[1]);
        if (auto wrong = lifetimes_.found(group, op.args[1], life, op.called); wrong && !judging.expiry)
          judging.expiry = Finding{"time to live", *wrong, {op}};
        judging.answers[record].push_back(all.back().answer);
      }
    }
  }
  std::stable_sort(all.begin(), all.end(), [](const Executed& a, const Executed& b) {
    return std::tuple(a.group, a.place.index, a.place.read, a.place.position) <
           std::tuple(b.group, b.place.index, b.place.read, b.place.position);
  });
  return all;
}

std::optional<Finding> KvOracle::replay(Judging& judging, GroupId id, std::vector<Place>& places) {
  const std::vector<Applied>& log = groups_[id].log;
  KvModel& model = judging.models[id];
  model.limit_sessions(max_sessions);
  int64_t first_ms = 0;  // the log time of the first entry that has one
  for (LogIndex index = model.last().next(); index.value <= log.size(); index = index.next()) {
    const Applied& entry = log[index.value - 1];
    if (!entry.known)
      return Finding{"log", fmt::format("no replica was seen to apply index {} of group {}, though {} was applied",
                                        index.value, id.value, log.size())};
    if (entry.kind == raft::EntryKind::kConfig) {
      model.configure(index);
      continue;
    }
    if (entry.kind != raft::EntryKind::kData) {
      model.skip(index);
      continue;
    }
    auto reader = kv::BatchReader::open(*entry.payload);
    if (const int64_t back_ms = model.log_time_ms() - reader->header().log_time_ms; back_ms > 0)
      return Finding{"time to live", fmt::format("log time goes back by {} ms at index {} of group {}, so keys stay "
                                                 "beyond their expiry",
                                                 back_ms, index.value, id.value)};
    // The meta group has no keys whose expiry would show a wrong log time.
    if (id == shard::kMetaGroup) {
      if (first_ms == 0) first_ms = reader->header().log_time_ms;
      if (auto wrong = lifetimes_.ran_ahead(id, reader->header().log_time_ms - first_ms, entry.at))
        return Finding{"time to live", *wrong};
    }
    const kv::Origin origin = reader->header().origin;
    KvModel::Times times{.applied = entry.at, .called = std::vector<WorldTime>(reader->commands())};
    for (size_t position = 0; position < times.called.size(); ++position)
      if (auto found = judging.asked.find({origin.request, position}); found != judging.asked.end())
        times.called[position] = judging.records[found->second].called;
    const auto& given = model.apply(index, *entry.payload, times);
    if (auto wrong = judge_expiry(id, model)) return wrong;
    for (auto& [child, begun] : model.take_children()) {
      judging.models[child] = std::move(begun);
      lifetimes_.split_off(child, id);
    }
    for (size_t position = 0; position < given.size(); ++position) {
      auto found = judging.asked.find({origin.request, position});
      if (found == judging.asked.end()) continue;
      const size_t record = found->second;
      judging.answers[record].push_back(given[position].reply);
      if (!given[position].executed) continue;
      if (judging.records[record].repeats) {
        judging.repeated[record].push_back({id, {index, false, position, record}, given[position].reply});
        continue;
      }
      if (judging.placed[record])
        return Finding{"exactly once",
                       fmt::format("{} was executed twice, the second time at index {} of group {}",
                                   judging.records[record].text(), index.value, id.value),
                       {judging.records[record]}};
      judging.placed[record] = true;
      places.push_back({index, false, position, record});
    }
  }
  return std::nullopt;
}

std::optional<Finding> KvOracle::judge_expiry(GroupId group, const KvModel& model) const {
  for (const KvModel::LifetimeSighting& key : model.expired())
    if (auto wrong = lifetimes_.gone(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
  for (const KvModel::LifetimeSighting& key : model.found())
    if (auto wrong = lifetimes_.found(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
  return std::nullopt;
}

std::optional<Finding> KvOracle::judge_answers(const Judging& judging) const {
  const auto& [records, asked, placed, answers, models, repeated, uncertain, expiry] = judging;
  const auto meta = models.find(shard::kMetaGroup);
  for (size_t i = 0; i < records.size(); ++i) {
    const OpRecord& record = records[i];
    if (record.outcome == ClientOutcome::kFailed && placed[i])
      return Finding{"outcome",
                     fmt::format("{} was answered with '{}', which says that it did not happen, and was executed",
                                 record.text(), record.reply.substr(0, record.reply.find('\r'))),
                     {record}};
    const std::string_view refusal = std::string_view(record.reply).substr(0, record.reply.find('\r'));
    if (refusal.starts_with("-EXPIRED the reply to number") && refusal.ends_with("was acknowledged"))
      return Finding{
          "exactly once", fmt::format("{} waited for its reply and got '{}'", record.text(), refusal), {record}};
    // A session has ended only if the model of a shard has refused this command, or the model of the meta group has
    // denied this session.
    if (const SessionId session = unknown_session_of(refusal);
        session && std::ranges::none_of(answers[i], [](auto& answer) { return answer.starts_with("-EXPIRED"); }) &&
        (meta == models.end() || !meta->second.has_denied_session(session, record.returned)))
      return Finding{
          "exactly once",
          fmt::format("{} was answered '{}', though its session lived and it had not acknowledged the answer",
                      record.text(), refusal),
          {record}};
    if (record.outcome != ClientOutcome::kOk) continue;
    if (!placed[i])
      return Finding{
          "durability", fmt::format("{} was acknowledged and is in no replica's log", record.text()), {record}};
    if (std::any_of(answers[i].begin(), answers[i].end(),
                    [&](const std::string& answer) { return wire(answer) == record.reply; }))
      continue;
    std::string shown;
    for (const std::string& answer : answers[i]) {
      const std::string expected = wire(answer);
      shown += " " + expected.substr(0, expected.find_last_not_of("\r\n") + 1);
    }
    return Finding{"commit order",
                   fmt::format("{} was answered {}, the replicas' order of commands gives{}", record.text(),
                               record.reply.substr(0, record.reply.find_last_not_of("\r\n") + 1), shown),
                   {record}};
  }

  return std::nullopt;
}

std::optional<Finding> KvOracle::judge_order(const Judging& judging, std::vector<Place> places) {
  const std::vector<OpRecord>& records = judging.records;
  std::stable_sort(places.begin(), places.end(), [](const Place& a, const Place& b) {
    if (a.index != b.index) return a.index < b.index;
    if (a.read != b.read) return b.read;
    return a.position < b.position;
  });
  // Reads at one index see the same state, so every order is right that contradicts neither real time nor a connection.
  // The order in which they were sent is one. The order of calls may not be: calls made at once may be sent in another
  // order.
  for (auto begin = places.begin(); begin != places.end();) {
    auto end = begin;
    while (end != places.end() && end->index == begin->index && end->read == begin->read) ++end;
    if (begin->read)
      std::stable_sort(begin, end, [&](const Place& a, const Place& b) {
        return records[a.record].sent_order < records[b.record].sent_order;
      });
    begin = end;
  }
  check::CommitOrder order;
  std::map<uint64_t, size_t> last_of_stream;  // by connection: the record that was placed last
  for (const Place& place : places) {
    const OpRecord& record = records[place.record];
    // An operation with an unknown outcome may be executed after later ones of the same connection.
    if (record.outcome == ClientOutcome::kOk && record.attempts.size() == 1 &&
        !judging.uncertain.contains(place.record)) {
      const auto [stream, nth] = record.attempts[0];
      auto [before, first] = last_of_stream.try_emplace(stream, place.record);
      const OpRecord& other = records[before->second];
      if (!first && other.attempts[0].second > nth)
        return Finding{"pipeline order",
                       fmt::format("{} was sent before {} on the same connection and executed after it, at index {}",
                                   record.text(), other.text(), place.index.value),
                       {record, other}};
      before->second = place.record;
    }
    const bool returned = record.outcome == ClientOutcome::kOk;
    if (auto later = order.add(place.record, record.called, returned ? std::optional(record.returned) : std::nullopt))
      return Finding{"real-time order",
                     fmt::format("{} had returned when {} was called, but the replicas put it later, at index {}",
                                 record.text(), records[*later].text(), place.index.value),
                     {record, records[*later]}};
    order_.push_back(place.record);
  }
  return std::nullopt;
}

}  // namespace mneme::sim
