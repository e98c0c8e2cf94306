#include "sim/check/models/history.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/check.h"
#include "core/base/printable.h"
#include "sim/check/models/transaction.h"

namespace mneme::check {
namespace {

constexpr size_t kMaxDescribedBytes = 160;

void end_operation(ModelHistory& history, OpId id, Outcome outcome, int64_t now_ns) {
  CHECK(id < history.operations.size() && history[id].outcome == Outcome::kUnknown);
  ModelOperation& op = history.operations[id];
  op.outcome = outcome;
  op.ret = history.positions++;
  op.return_ns = now_ns;
}

}  // namespace

OpId ModelHistory::invoke(ModelOperation what, int64_t now_ns) {
  what.call = positions++;
  what.call_ns = now_ns;
  operations.push_back(std::move(what));
  return static_cast<OpId>(operations.size() - 1);
}

void ModelHistory::complete(OpId id, Data result, int64_t now_ns) {
  end_operation(*this, id, Outcome::kOk, now_ns);
  operations[id].result = std::move(result);
}

void ModelHistory::did_not_happen(OpId id, int64_t now_ns) { end_operation(*this, id, Outcome::kFailed, now_ns); }

std::string describe_call(const ModelOperation& op) {
  std::string text = op.key.empty() ? op.op : op.op + " " + op.key;
  if (const auto accesses = accesses_of(op)) {
    std::vector<std::string> words;
    for (const ListAccess& access : *accesses) {
      words.push_back(access.appends ? fmt::format("append {} {}", access.key.text(), access.data.brief())
                                     : "read " + access.key.text());
    }
    text += fmt::format(" {}", fmt::join(words, ", "));
  } else if (!op.value.is_null()) {
    text += " " + op.value.brief();
  }
  return printable(text, kMaxDescribedBytes);
}

std::string describe_reply(const ModelOperation& op) {
  if (!op.ok()) return op.failed() ? "failed" : "?";
  if (op.result.is_null()) return op.op == "dequeue" ? "empty" : "ok";
  const auto accesses = accesses_of(op);
  if (!accesses) return op.result.brief();
  std::vector<std::string> lists;
  for (const ListAccess& access : *accesses) {
    if (!access.appends) lists.push_back(access.data.brief());
  }
  return lists.empty() ? "ok" : printable(fmt::format("{}", fmt::join(lists, ", ")), kMaxDescribedBytes);
}

}  // namespace mneme::check
