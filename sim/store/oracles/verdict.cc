#include "sim/store/oracles/verdict.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/store/limits.h"
#include "sim/check/checker.h"
#include "sim/check/report.h"
#include "sim/store/oracles/cause.h"
#include "sim/store/oracles/log_judge.h"

namespace mneme::sim {

namespace {

std::string interval(WorldTime called, WorldTime returned) {
  return format_seconds(called) + " .." + (returned < called ? "" : " " + format_seconds(returned));
}

// The operations that contradict each other, with their times.
std::string describe(const check::Violation& violation, const check::History& history) {
  std::string out;
  for (const check::Operation& op : violation.core.operations) {
    const std::string who = op.client == check::kNoClient ? "--" : fmt::format("c{}", op.client);
    const std::string when = interval(op.call_ns, op.ret == check::kForever ? -1 : op.return_ns);
    out += fmt::format("{:<4} {:<50} {:<24} {}\n", who, check::describe_call(op, history.values), when,
                       check::describe_reply(op, history.values));
  }
  return out;
}

Evidence evidence(const KvOracle& oracle, const OpRecord& record) {
  const GroupId group = oracle.shape().map().owner_of_key(record.args[1]);  // at the end of the run
  return {.key = record.args[1],
          .called = record.called,
          .returned = record.returned,
          .text = record.text(),
          .reply = record.outcome == ClientOutcome::kUnknown ? "outcome unknown" : shown_reply(record.reply),
          .part = group == GroupId() ? "" : fmt::format("group {}", group)};
}

std::string without_padding(std::string values) {
  for (size_t at; (at = values.find("..")) != values.npos;) values.erase(at, values.find_first_not_of('.', at) - at);
  for (size_t at; (at = values.find(" ~ \"")) != values.npos;) values.erase(at, 3);  // the end was only padding
  return values;
}

void report(const Finding& finding, const KvOracle& oracle, const KvNodes& nodes, RunResult& result) {
  result.verdict = RunVerdict::kFailed;
  result.property = finding.property;
  result.summary = finding.summary;
  result.details = finding.operations.empty() ? finding.account : "";
  if (finding.group) result.part = fmt::format("group {}", finding.group);
  std::vector<std::vector<Execution>> executions;
  for (const OpRecord& record : finding.operations) {
    result.details += fmt::format("{:<40} {:<24} {:.40}\n", record.text(), interval(record.called, record.returned),
                                  in_one_line(record.reply));
    Evidence& one = result.evidence.emplace_back(evidence(oracle, record));
    for (const Execution& execution : executions.emplace_back(oracle.logs().executions_of(record)))
      one.effects.push_back({execution.at, nodes.machine_of(execution.node), text_of(execution, record)});
  }
  result.cause = cause_of(finding.operations, executions);
}

// If the clients' history alone shows that the reply to one of the finding's reads is impossible, adds what the
// key can have held.
void add_possible_values(const ClientHistory& log, const Finding& finding, RunResult& result) {
  std::vector<check::OpId> ids;
  const check::History history = to_history(log.records, &ids);
  check::CheckOptions how;
  how.budget = {.steps = 1'000'000, .memory_bytes = 64 * limits::kMiB};
  const check::Verdict verdict = check::check(history, how);
  if (verdict.answer == check::Answer::kLinearizable || verdict.answer == check::Answer::kInconclusive) return;
  for (size_t record = 0; record < ids.size(); ++record)
    for (size_t i = 0; i < finding.operations.size(); ++i)
      if (log.records[record].kind == OpKind::kGet && ids[record] == verdict.violation.failing &&
          log.records[record].call_order == finding.operations[i].call_order)
        result.evidence[i].possible = without_padding(check::list_values(verdict.violation.possible, history.values));
}

}  // namespace

void judge(const ClientHistory& log, KvOracle& oracle, const KvNodes& nodes, std::optional<Finding> finding,
           const RunHooks& hooks, RunResult& result) {
  LogVerdict by_logs;
  if (!finding && hooks.white_box) {
    by_logs = judge_by_logs(log.records, oracle.logs(), oracle.lifetimes(), oracle.max_sessions);
    finding = by_logs.finding;
  }
  if (finding && hooks.white_box) {
    report(*finding, oracle, nodes, result);
    // This takes a search, so it is done only for runs that somebody looks at.
    if (hooks.recorder && !finding->operations.empty()) add_possible_values(log, *finding, result);
    return;
  }
  constexpr std::string_view kSeenFromOutside[] = {
      "liveness",    "node ended",  "leak",       "backup",         "service",     "resources",
      "descriptors", "keyspace",    "hashes",     "storage",        "replies",     "operations",
      "collections", "work queue",  "bank",       "consumer group", "subscribers", "caches",
      "functions",   "connections", "data types", "costly",         "memory",      "long turn",
      "long wait",   "drill",       "rivals",     "eviction",       "search"};
  if (finding && std::ranges::count(kSeenFromOutside, finding->property) == 0) finding.reset();
  if (!hooks.black_box) return;
  std::vector<check::OpId> ids;
  check::History history = to_history(log.records, &ids);
  check::CheckOptions how;
  if (hooks.white_box) {
    // The replicas' order of commands is given as a witness, because a search might take minutes. The witness does not
    // hold for keys whose values expired. Such keys are easy to check; otherwise the verdict is inconclusive.
    how.budget = {.steps = 64'000'000, .memory_bytes = 256 * limits::kMiB};
    uint64_t revision = 0;
    for (size_t record : by_logs.order)
      if (ids[record] != kNoOperation) history.operations[ids[record]].revision = ++revision;
  }
  check::Verdict verdict = check::check(history, how);
  if (verdict.answer == check::Answer::kLinearizable || (finding && verdict.answer == check::Answer::kInconclusive)) {
    if (finding) report(*finding, oracle, nodes, result);
    return;
  }
  result.property = "linearizable";
  if (verdict.answer == check::Answer::kInconclusive) {
    result.verdict = RunVerdict::kInconclusive;
    result.summary =
        fmt::format("the checker ran out of its budget on key \"{}\"", history.keys.text(verdict.inconclusive));
    return;
  }
  result.verdict = RunVerdict::kFailed;
  const check::Operation& failing = history.operations[verdict.violation.failing];
  result.summary = fmt::format(
      "key \"{}\": no order of the operations explains c{} {} {}", history.keys.text(verdict.violation.key),
      failing.client, check::describe_call(failing, history.values), check::describe_reply(failing, history.values));
  result.details = describe(verdict.violation, history);
  const std::vector<check::OpId>& core = verdict.violation.core.ids;
  for (size_t i = 0; i < log.records.size(); ++i)
    if (std::ranges::find(core, ids[i]) != core.end()) {
      result.evidence.push_back(evidence(oracle, log.records[i]));
      if (ids[i] == verdict.violation.failing)
        result.evidence.back().possible =
            without_padding(check::list_values(verdict.violation.possible, history.values));
    }
}

}  // namespace mneme::sim
