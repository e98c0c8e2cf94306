#include "sim/guest/clients/lost_writes.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/text.h"

namespace mneme::sim::guest {

namespace {

// The value that the operation writes, if it writes at all.
std::optional<check::ValueId> written_value(const check::Operation& op) {
  if (op.kind == check::Kind::kGet || op.outcome == check::Outcome::kFailed || op.reply == check::ReplyKind::kNo)
    return {};
  if (op.kind == check::Kind::kDelete || op.kind == check::Kind::kExpire) return check::kAbsent;
  return op.kind == check::Kind::kCas ? op.b : op.a;
}

// Goes through the calls and returns of a history in their order.
class LossFinder {
 public:
  struct Loss {
    const check::Operation* write;
    const check::Operation* read;  // The first read that missed the write.
  };

  explicit LossFinder(const check::History& history) {
    std::map<check::Position, const check::Operation*> events;
    for (const check::Operation& op : history.operations) {
      events[op.call] = &op;
      if (op.outcome == check::Outcome::kOk) events[op.ret] = &op;
    }
    for (const auto& [position, op] : events) {
      if (position == op->call)
        called(*op);
      else
        returned(*op);
    }
  }

  using KeyAndValue = std::pair<check::KeyId, check::ValueId>;
  std::map<KeyAndValue, Loss> losses;
  size_t acknowledged = 0;

 private:
  void called(const check::Operation& op) {
    if (op.kind == check::Kind::kGet) must_see_[op.call] = newest_[op.key];
    if (const auto value = written_value(op)) {
      check::Position& end = written_until_[{op.key, *value}];
      end = std::max(end, op.ret);
    }
  }

  void returned(const check::Operation& op) {
    if (written_value(op)) {
      ++acknowledged;
      if (const check::Operation*& newest = newest_[op.key]; !newest || newest->call < op.call) newest = &op;
    }
    if (op.kind != check::Kind::kGet || op.reply != check::ReplyKind::kValue) return;
    const KeyAndValue seen{op.key, op.reply_value};
    // After another write of the same value, the read says nothing about the missed write.
    if (const auto missed = losses.find(seen); missed != losses.end() && missed->second.read->ret < op.call &&
                                               written_until_[seen] == missed->second.write->ret)
      losses.erase(missed);
    if (const check::Operation* write = must_see_[op.call]; write && written_until_[seen] <= write->call)
      losses.try_emplace({op.key, *written_value(*write)}, Loss{write, &op});
  }

  // For each key, the acknowledged write that was called last.
  std::map<check::KeyId, const check::Operation*> newest_;
  // Maps the call position of each read to the write that it must see: its key's entry in newest_ at that moment.
  std::map<check::Position, const check::Operation*> must_see_;
  // For each key and value, the latest return among the writes of that value that have been called so far.
  std::map<KeyAndValue, check::Position> written_until_;
};

Evidence evidence_of(const check::History& history, const check::Operation& op) {
  const std::string key(history.keys.text(op.key));
  std::string call = check::describe_call(op, history.values);
  call.insert(std::min(call.find(' '), call.size()), " " + key);
  return {.key = key,
          .called = op.call_ns,
          .returned = op.return_ns,
          .text = fmt::format("c{} {}", op.client, call),
          .reply = check::describe_reply(op, history.values)};
}

}  // namespace

Verdict writes_survive(const check::History& history) {
  const auto accumulates = [](check::Kind kind) { return kind == check::Kind::kIncr || kind == check::Kind::kAppend; };
  if (std::ranges::any_of(history.operations, accumulates, &check::Operation::kind)) return linearizable(history);
  const LossFinder found(history);
  if (found.losses.empty()) return Verdict::holds();
  const LossFinder::Loss& first =
      std::ranges::min_element(found.losses, {}, [](const auto& loss) { return loss.second.write->call; })->second;
  Verdict verdict = Verdict::violated(
      "durability", fmt::format("{} of {} acknowledged writes are lost", found.losses.size(), found.acknowledged));
  verdict.evidence = {evidence_of(history, *first.write), evidence_of(history, *first.read)};
  verdict.evidence.back().possible = check::describe_value(*written_value(*first.write), history.values);
  for (const Evidence& one : verdict.evidence)
    verdict.details += fmt::format("{:>10}  {} -> {}\n", format_seconds(one.returned), one.text, one.reply);
  const auto overwrites = [&](const check::Operation& op) {
    return op.key == first.write->key && op.call > first.write->call && written_value(op);
  };
  if (std::ranges::any_of(history.operations, overwrites))
    verdict.details += "the key was overwritten, so a replica that lags looks the same; new keys tell the two apart\n";
  return verdict;
}

}  // namespace mneme::sim::guest
