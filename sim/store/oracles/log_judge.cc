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
#include "sim/store/model/words.h"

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
  return SessionId(refusal.starts_with(kBefore) ? leading_number(refusal.substr(kBefore.size())) : 0);
}

// The subject of `summary` is the first of the operations.
template <class... Args>
Finding about(std::vector<OpRecord> operations, const char* property, fmt::format_string<Args...> summary,
              Args&&... args) {
  return {property, operations[0].text() + " " + fmt::format(summary, std::forward<Args>(args)...), operations};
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
      : records_(records), logs_(logs), lifetimes_(lifetimes), max_sessions_(max_sessions) {}

  std::optional<Finding> judge() {
    // Find the record for each command in a batch.
    for (size_t i = 0; i < records_.size(); ++i)
      for (const auto& [origin, position] : logs_.batches_of(records_[i]))
        if (const size_t other = asked_.try_emplace(command_id(origin, position), i).first->second; other != i)
          return Finding{
              "batch number",
              fmt::format("n{} has given the batches of {} and {} the same number, so it can confuse their outcomes",
                          origin.node, records_[other].text(), records_[i].text()),
              {records_[other], records_[i]}};

    std::map<GroupId, std::vector<Place>> places;
    for (size_t i = 0; i < records_.size(); ++i)
      if (const OpRecord& record = records_[i]; record.evicting_group)
        places[record.evicting_group].push_back({record.evicting_index, false, 0, i});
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

  std::vector<size_t> take_order() { return std::move(order_); }

 private:
  // An operation's place in its group's order. Writes come before the reads that were served at the same index. Those
  // reads see the same state, so every order is right that contradicts neither real time nor a connection. The order in
  // which they were sent is one; that of the calls may not be.
  struct Place {
    LogIndex index;  // The entry's index, or for a read the applied index at which it was served.
    bool read = false;
    uint64_t position = 0;  // The position in the batch, or for a read OpRecord::sent_order.
    size_t record = 0;      // index of the OpRecord
    auto operator<=>(const Place&) const = default;
  };
  // One execution of an operation, with the model's reply.
  struct Executed {
    GroupId group;
    Place place;
    types::Expected answer;
  };

  std::optional<Finding> replay(GroupId id, std::vector<Place>& places) {
    const std::vector<AgreedLogs::Applied>& log = logs_.groups.at(id);
    KvModel& model = models_[id];
    model.max_sessions = max_sessions_;
    auto evicted = logs_.evicted.begin();
    int64_t first_ms = 0;  // the log time of the first entry that has one
    for (LogIndex index = model.last().next(); index.value <= log.size(); index = index.next()) {
      const AgreedLogs::Applied& entry = log[index.value - 1];
      if (!entry.known)
        return Finding{"log", fmt::format("no replica was seen to apply index {} of group {}, though {} was applied",
                                          index, id, log.size())};
      if (entry.kind != raft::EntryKind::kData) {
        model.skip(index, entry.kind);
        continue;
      }
      auto reader = kv::BatchReader::open(*entry.payload);
      if (const int64_t back_ms = model.log_time_ms() - reader->header().log_time_ms; back_ms > 0)
        return Finding{"time to live", fmt::format("log time goes back by {} ms at index {} of group {}, so keys stay "
                                                   "beyond their expiry",
                                                   back_ms, index, id)};
      // The meta group has no keys whose expiry would show a wrong log time.
      if (id == shard::kMetaGroup) {
        if (first_ms == 0) first_ms = reader->header().log_time_ms;
        if (auto wrong = lifetimes_.ran_ahead(id, reader->header().log_time_ms - first_ms, entry.at))
          return Finding{"time to live", *wrong};
      }
      const kv::Origin origin = reader->header().origin;
      KvModel::Times times{.applied = entry.at,
                           .called = std::vector<WorldTime>(reader->commands()),
                           .has_locks = entry.has_locks,
                           .shard_lock = entry.shard_lock,
                           .deferred = entry.deferred};
      for (size_t position = 0; position < times.called.size(); ++position)
        if (auto found = asked_.find(command_id(origin, position)); found != asked_.end())
          times.called[position] = records_[found->second].called;
      const bool has_begun = model.has_begun();
      const auto& given = model.apply(index, *entry.payload, times);
      for (; evicted != logs_.evicted.end() && (evicted->group != id || evicted->index <= index); ++evicted)
        if (evicted->group == id) model.evict(evicted->database, evicted->key);
      if (!has_begun && model.sealed_by() != 0) find_replaced(id, model);
      if (auto wrong = judge_expiry(id, model)) return wrong;
      for (auto& [child, begun] : model.take_children()) {
        models_[child] = std::move(begun);
        lifetimes_.split_off(child, id);
      }
      for (size_t position = 0; position < given.size(); ++position) {
        if (given[position].reply.is_error(KvModel::kUnknownCommand))
          return Finding{"model", fmt::format("the model does not know command {} of the entry at index {} of group {}",
                                              position + 1, index, id)};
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
          return about({records_[record]}, "exactly once",
                       "was executed twice, the second time at index {} of group {}", index, id);
        placed_[record] = true;
        places.push_back({index, false, position, record});
      }
    }
    return std::nullopt;
  }

  // The old groups of a reshard that has committed keep its seal. They have lower ids, so they are replayed already.
  void find_replaced(GroupId id, KvModel& staged) {
    for (const auto& [other, old] : models_) {
      if (other >= id || old.sealed_by() != staged.sealed_by() || old.layout() == staged.layout()) continue;
      staged.replaced.push_back(&old);
      lifetimes_.split_off(id, other);
    }
  }

  // All executions of a record that may be executed several times, in their order. Leaders that do not know of each
  // other's replies may answer the same batch of reads, and the client library sends reads again. Sorting by group is
  // right, because a slot only ever moves to a group with a higher id.
  std::vector<Executed> executions(size_t record) {
    const OpRecord& op = records_[record];
    std::vector<Executed> all;
    if (auto logged = repeated_.find(record); logged != repeated_.end()) all = logged->second;
    for (const Execution& read : logs_.reads_of(op)) {
      const KvModel& model = models_[read.group];
      all.push_back({read.group,
                     {read.index, true, op.sent_order, record},
                     model.read(read.index, op.database, op.args, read.cluster_version)});
      const Violation wrong =
          lifetimes_.found(read.group, op.args[1], model.lifetime(read.index, op.args[1]), op.called);
      if (wrong && !expiry_) expiry_ = Finding{"time to live", *wrong, {op}};
      answers_[record].push_back(all.back().answer);
    }
    std::ranges::stable_sort(all, {}, [](const Executed& one) { return std::pair(one.group, one.place); });
    return all;
  }

  std::optional<Finding> judge_expiry(GroupId group, const KvModel& model) const {
    for (const KvModel::LifetimeSighting& key : model.expired())
      if (auto wrong = lifetimes_.gone(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
    for (const KvModel::LifetimeSighting& key : model.found())
      if (auto wrong = lifetimes_.found(group, key.key, key.life, key.at)) return Finding{"time to live", *wrong};
    return std::nullopt;
  }

  std::optional<Finding> judge_answers() const {
    const auto meta = models_.find(shard::kMetaGroup);
    for (size_t i = 0; i < records_.size(); ++i) {
      const OpRecord& record = records_[i];
      if (record.outcome == ClientOutcome::kFailed && placed_[i])
        return about({record}, "outcome", "was answered with '{}', which says that it did not happen, and was executed",
                     record.reply.substr(0, record.reply.find('\r')));
      const std::string_view refusal = std::string_view(record.reply).substr(0, record.reply.find('\r'));
      if (refusal.starts_with("-EXPIRED the reply to number") && refusal.ends_with("was acknowledged"))
        return about({record}, "exactly once", "waited for its reply and got '{}'", refusal);
      // A session has ended only if the model of a shard has refused this command, or the model of the meta group has
      // denied this session.
      if (const SessionId session = unknown_session_of(refusal);
          session && std::ranges::none_of(answers_[i], [](auto& answer) { return answer.is_error("EXPIRED"); }) &&
          (meta == models_.end() || !meta->second.has_denied_session(session, record.returned)))
        return about({record}, "exactly once",
                     "was answered '{}', though its session lived and it had not acknowledged the answer", refusal);
      if (record.outcome != ClientOutcome::kOk) continue;
      if (!placed_[i]) return about({record}, "durability", "was acknowledged and is in no replica's log");
      if (std::ranges::none_of(answers_[i], [&](auto& answer) { return difference_of(record, answer).empty(); }))
        return about({record}, "commit order", "was answered {}, which the replicas' order of commands gives",
                     difference_of(record, answers_[i].front()));
    }
    return std::nullopt;
  }

  std::optional<Finding> judge_order(std::vector<Place> places) {
    std::ranges::sort(places);
    check::CommitOrder order;
    std::map<uint64_t, size_t> last_of_stream;  // For each connection, the record that was placed last.
    for (const Place& place : places) {
      const OpRecord& record = records_[place.record];
      // An operation with an unknown outcome may be executed after later ones of the same connection.
      if (record.outcome == ClientOutcome::kOk && record.attempts.size() == 1 && !uncertain_.contains(place.record)) {
        const auto [stream, nth] = record.attempts[0];
        auto [before, first] = last_of_stream.try_emplace(stream, place.record);
        const OpRecord& other = records_[before->second];
        if (!first && other.attempts[0].second > nth)
          return about({record, other}, "pipeline order",
                       "was sent before {} on the same connection and executed after it, at index {}", other.text(),
                       place.index);
        before->second = place.record;
      }
      const bool returned = record.outcome == ClientOutcome::kOk;
      if (auto later = order.add(place.record, record.called, returned ? std::optional(record.returned) : std::nullopt))
        return about({record, records_[*later]}, "real-time order",
                     "had returned when {} was called, but the replicas put it later, at index {}",
                     records_[*later].text(), place.index);
      order_.push_back(place.record);
    }
    return std::nullopt;
  }

  const std::vector<OpRecord>& records_;
  const AgreedLogs& logs_;
  KvLifetimes& lifetimes_;
  size_t max_sessions_;
  std::map<CommandId, size_t> asked_;                              // the record of each command
  std::vector<bool> placed_ = std::vector<bool>(records_.size());  // records that have a place in an order
  std::vector<types::Array> answers_{records_.size()};             // the model's reply for each execution or repetition
  std::map<GroupId, KvModel> models_;
  std::map<size_t, std::vector<Executed>> repeated_;  // The executions in logs of each record with OpRecord::repeats.
  std::set<size_t> uncertain_;     // reads that were executed several times; the client got one of the replies
  std::optional<Finding> expiry_;  // the first read that found a key after its expiry
  std::vector<size_t> order_;      // see LogVerdict
};

}  // namespace

LogVerdict judge_by_logs(const std::vector<OpRecord>& records, const AgreedLogs& logs, KvLifetimes& lifetimes,
                         size_t max_sessions) {
  LogJudge judge(records, logs, lifetimes, max_sessions);
  std::optional<Finding> finding = judge.judge();
  return {std::move(finding), judge.take_order()};
}

}  // namespace mneme::sim
