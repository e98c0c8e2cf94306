#include "sim/store/oracles/log_judge.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <set>
#include <tuple>

#include "core/protocol/resp.h"
#include "core/shard/types.h"
#include "sim/check/commit_order.h"
#include "sim/store/model/log_model.h"

namespace mneme::sim {

namespace {

// Empty if the client has got the expected reply.
std::string difference_of(const OpRecord& record, const types::Expected& expected) {
  const auto reply = protocol::parse_reply(record.reply);
  return reply ? expected.difference(*reply) : reply.error().message;
}

// The number in an error that begins with "-EXPIRED session ", which says that the session is unknown; otherwise 0.
SessionId unknown_session_of(std::string_view refusal) {
  constexpr std::string_view kBefore = "-EXPIRED session ";
  uint64_t id = 0;
  if (refusal.starts_with(kBefore))
    std::from_chars(refusal.data() + kBefore.size(), refusal.data() + refusal.size(), id);
  return SessionId(id);
}

// A command by its batch and its position there. Each node numbers its batches by itself.
using CommandId = std::tuple<uint64_t, NodeId, Incarnation, size_t>;
CommandId command_id(const kv::Origin& batch, size_t position) {
  return {batch.request, batch.node, batch.incarnation, position};
}

// A record is an index into `records_`.
class LogJudge {
 public:
  LogJudge(const std::vector<OpRecord>& records, const AgreedLogs& logs, KvLifetimes& lifetimes, size_t max_sessions)
      : records_(records),
        logs_(logs),
        lifetimes_(lifetimes),
        max_sessions_(max_sessions),
        placed_(records.size()),
        answers_(records.size()) {}

  std::optional<Finding> judge();
  std::vector<size_t> take_order() { return std::move(order_); }

 private:
  // An operation's place in its group's order. Writes come before the reads that were served at the same index.
  struct Place {
    LogIndex index;  // the entry; of a read, the applied index at which it was served
    bool read = false;
    size_t position = 0;  // in its batch
    size_t record = 0;    // index of the OpRecord
  };
  // One execution of an operation, with the model's reply.
  struct Executed {
    GroupId group;
    Place place;
    types::Expected answer;
  };

  std::optional<Finding> replay(GroupId id, std::vector<Place>& places);
  std::vector<Executed> executions(size_t record);
  std::optional<Finding> judge_expiry(GroupId group, const KvModel& model) const;
  std::optional<Finding> judge_answers() const;
  std::optional<Finding> judge_order(std::vector<Place> places);

  const std::vector<OpRecord>& records_;
  const AgreedLogs& logs_;
  KvLifetimes& lifetimes_;
  size_t max_sessions_;
  std::map<CommandId, size_t> asked_;  // the record of each command
  std::vector<bool> placed_;           // records that have a place in an order
  std::vector<types::Array> answers_;  // by record: the model's reply for each execution or repetition
  std::map<GroupId, KvModel> models_;
  std::map<size_t, std::vector<Executed>> repeated_;  // by record, if OpRecord::repeats: its executions in logs
  std::set<size_t> uncertain_;     // reads that were executed several times; the client got one of the replies
  std::optional<Finding> expiry_;  // the first read that found a key after its expiry
  std::vector<size_t> order_;      // see LogVerdict
};

std::optional<Finding> LogJudge::judge() {
  // Find the record for each command in a batch.
  for (size_t i = 0; i < records_.size(); ++i)
    for (auto& attempt : records_[i].attempts)
      if (auto found = logs_.admitted.find(attempt); found != logs_.admitted.end())
        for (auto& [origin, position] : found->second)
          if (const size_t other = asked_.try_emplace(command_id(origin, position), i).first->second; other != i)
            return Finding{
                "batch number",
                fmt::format("n{} has given the batches of {} and {} the same number, so it can confuse their outcomes",
                            origin.node.value, records_[other].text(), records_[i].text()),
                {records_[other], records_[i]}};

  std::map<GroupId, std::vector<Place>> places;
  // A split child's id is above its parent's, so the parent is replayed first.
  for (const auto& [id, log] : logs_.groups)
    if (auto wrong = replay(id, places[id])) return wrong;

  for (auto& [key, record] : asked_) {
    const OpRecord& op = records_[record];
    if (placed_[record]) continue;
    if (op.outcome == ClientOutcome::kFailed) placed_[record] = repeated_.contains(record);
    if (op.outcome != ClientOutcome::kOk) continue;
    const std::vector<Executed> there = executions(record);
    if (there.empty()) continue;
    // The client's reply may come from any of these executions. Take the first one with an equal reply, which is not
    // after the true one and not before the call.
    auto told = std::find_if(there.begin(), there.end(),
                             [&](const Executed& e) { return difference_of(op, e.answer).empty(); });
    if (told == there.end()) told = there.begin();
    if (there.size() > 1) uncertain_.insert(record);
    places[told->group].push_back(told->place);
    placed_[record] = true;
  }
  if (expiry_) return expiry_;
  if (auto wrong = judge_answers()) return wrong;
  for (auto& [group, here] : places)
    if (auto wrong = judge_order(std::move(here))) return wrong;
  return std::nullopt;
}

// All executions of a record that may be executed several times, in their order. Leaders that do not know of each
// other's replies may answer the same batch of reads, and the client library sends reads again. Sorting by group is
// right, because a slot only ever moves to a group with a higher id.
std::vector<LogJudge::Executed> LogJudge::executions(size_t record) {
  const OpRecord& op = records_[record];
  std::vector<Executed> all;
  if (auto logged = repeated_.find(record); logged != repeated_.end()) all = logged->second;
  for (auto& attempt : op.attempts) {
    auto found = logs_.admitted.find(attempt);
    if (found == logs_.admitted.end()) continue;
    for (auto& [origin, position] : found->second) {
      auto served = logs_.reads.find(origin);
      if (served == logs_.reads.end()) continue;
      for (const Execution& read : served->second) {
        if (!read.answers(position)) continue;
        const GroupId group = read.group;
        const LogIndex index = read.index;
        all.push_back({group, {index, true, position, record}, models_[group].read(index, op.database, op.args)});
        const Lifetime life = models_[group].lifetime(index, op.args[1]);
        if (auto wrong = lifetimes_.found(group, op.args[1], life, op.called); wrong && !expiry_)
          expiry_ = Finding{"time to live", *wrong, {op}};
        answers_[record].push_back(all.back().answer);
      }
    }
  }
  std::stable_sort(all.begin(), all.end(), [](const Executed& a, const Executed& b) {
    return std::tuple(a.group, a.place.index, a.place.read, a.place.position) <
           std::tuple(b.group, b.place.index, b.place.read, b.place.position);
  });
  return all;
}

std::optional<Finding> LogJudge::replay(GroupId id, std::vector<Place>& places) {
  const std::vector<AgreedLogs::Applied>& log = logs_.groups.at(id);
  KvModel& model = models_[id];
  model.limit_sessions(max_sessions_);
  int64_t first_ms = 0;  // the log time of the first entry that has one
  for (LogIndex index = model.last().next(); index.value <= log.size(); index = index.next()) {
    const AgreedLogs::Applied& entry = log[index.value - 1];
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
      if (auto found = asked_.find(command_id(origin, position)); found != asked_.end())
        times.called[position] = records_[found->second].called;
    const auto& given = model.apply(index, *entry.payload, times);
    if (auto wrong = judge_expiry(id, model)) return wrong;
    for (auto& [child, begun] : model.take_children()) {
      models_[child] = std::move(begun);
      lifetimes_.split_off(child, id);
    }
    for (size_t position = 0; position < given.size(); ++position) {
      if (given[position].reply.is_error(KvModel::kUnknownCommand))
        return Finding{"model", fmt::format("the model does not know command {} of the entry at index {} of group {}",
                                            position + 1, index.value, id.value)};
      auto found = asked_.find(command_id(origin, position));
      if (found == asked_.end()) continue;
      const size_t record = found->second;
      answers_[record].push_back(given[position].reply);
      if (!given[position].executed) continue;
      if (records_[record].repeats) {
        repeated_[record].push_back({id, {index, false, position, record}, given[position].reply});
        continue;
      }
      if (placed_[record])
        return Finding{"exactly once",
                       fmt::format("{} was executed twice, the second time at index {} of group {}",
                                   records_[record].text(), index.value, id.value),
                       {records_[record]}};
      placed_[record] = true;
      places.push_back({index, false, position, record});
    }
  }
  return std::nullopt;
}

std::optional<Finding> LogJudge::judge_expiry(GroupId group, const KvModel& model) const {
  for (const KvModel::LifetimeSighting& key : model.expired())
    if (auto wrong = lifetimes_.gone(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
  for (const KvModel::LifetimeSighting& key : model.found())
    if (auto wrong = lifetimes_.found(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
  return std::nullopt;
}

std::optional<Finding> LogJudge::judge_answers() const {
  const auto meta = models_.find(shard::kMetaGroup);
  for (size_t i = 0; i < records_.size(); ++i) {
    const OpRecord& record = records_[i];
    if (record.outcome == ClientOutcome::kFailed && placed_[i])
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
        session && std::ranges::none_of(answers_[i], [](auto& answer) { return answer.is_error("EXPIRED"); }) &&
        (meta == models_.end() || !meta->second.has_denied_session(session, record.returned)))
      return Finding{
          "exactly once",
          fmt::format("{} was answered '{}', though its session lived and it had not acknowledged the answer",
                      record.text(), refusal),
          {record}};
    if (record.outcome != ClientOutcome::kOk) continue;
    if (!placed_[i])
      return Finding{
          "durability", fmt::format("{} was acknowledged and is in no replica's log", record.text()), {record}};
    if (std::ranges::none_of(answers_[i], [&](auto& answer) { return difference_of(record, answer).empty(); }))
      return Finding{"commit order",
                     fmt::format("{} was answered {}, which the replicas' order of commands gives", record.text(),
                                 difference_of(record, answers_[i].front())),
                     {record}};
  }
  return std::nullopt;
}

std::optional<Finding> LogJudge::judge_order(std::vector<Place> places) {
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
        return records_[a.record].sent_order < records_[b.record].sent_order;
      });
    begin = end;
  }
  check::CommitOrder order;
  std::map<uint64_t, size_t> last_of_stream;  // by connection: the record that was placed last
  for (const Place& place : places) {
    const OpRecord& record = records_[place.record];
    // An operation with an unknown outcome may be executed after later ones of the same connection.
    if (record.outcome == ClientOutcome::kOk && record.attempts.size() == 1 && !uncertain_.contains(place.record)) {
      const auto [stream, nth] = record.attempts[0];
      auto [before, first] = last_of_stream.try_emplace(stream, place.record);
      const OpRecord& other = records_[before->second];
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
                                 record.text(), records_[*later].text(), place.index.value),
                     {record, records_[*later]}};
    order_.push_back(place.record);
  }
  return std::nullopt;
}

}  // namespace

LogVerdict judge_by_logs(const std::vector<OpRecord>& records, const AgreedLogs& logs, KvLifetimes& lifetimes,
                         size_t max_sessions) {
  LogJudge judge(records, logs, lifetimes, max_sessions);
  std::optional<Finding> finding = judge.judge();
  return {std::move(finding), judge.take_order()};
}

}  // namespace mneme::sim
