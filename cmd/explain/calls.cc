#include "cmd/explain/calls.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <span>
#include <utility>

#include "cmd/common/word_match.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

struct LoggedCall {
  sim::WorldTime at;
  std::string_view command;
  sim::WorldTime returned = INT64_MAX;
  std::string_view reply = {};
  bool is_in_evidence = false;
};
// Keyed by client and by the number of the planned operation. The views point into the lines of a run.
using LoggedCalls = std::map<std::pair<std::string_view, int64_t>, std::vector<LoggedCall>>;

std::string_view behind(std::string_view mark, std::string_view text) {
  const size_t at = text.find(mark);
  return at == std::string_view::npos ? text : text.substr(at + mark.size());
}
std::string_view client_of(std::string_view text) { return text.substr(0, text.find(' ')); }

// Marks the call that was in progress when the evidence began. If a pipeline has several such calls, their command
// texts decide.
void mark_evidence(LoggedCalls& all, const sim::Evidence& evidence) {
  auto fit = [&](const LoggedCall& call) {
    return std::pair(call.at, names(call.command, behind(" ", evidence.text)));
  };
  LoggedCall* best = nullptr;
  for (auto& [operation, calls] : all)
    for (LoggedCall& call : calls)
      if (operation.first == client_of(evidence.text) && call.at <= evidence.called &&
          evidence.called <= call.returned && (!best || fit(call) > fit(*best)))
        best = &call;
  if (best) best->is_in_evidence = true;
}

LoggedCalls logged_calls(const RecordedRun& run, sim::WorldTime until) {
  LoggedCalls all;
  for (const LogLine& line : run.lines) {
    if (line.at > until) break;
    if (!line.is(env::TraceEvent::kCall) && !line.is(env::TraceEvent::kReturn)) continue;
    const LoggedCalls::key_type operation(run.machines[line.actor], line.event.planned);
    if (line.is(env::TraceEvent::kCall)) {
      all[operation].push_back({line.at, behind("calls ", line.text)});
    } else if (const auto calls = all.find(operation); calls != all.end()) {
      const auto open = std::ranges::find(calls->second, INT64_MAX, &LoggedCall::returned);
      if (open == calls->second.end()) continue;  // A message of a subscription has no call.
      open->returned = line.at;
      open->reply = behind(" -> ", line.text);
    }
  }
  for (const sim::Evidence& evidence : run.outcome.result.evidence) mark_evidence(all, evidence);
  return all;
}

// Names the first commands, and the last one with its reply.
Performed performed_by(std::string_view client, std::span<const LoggedCall> calls) {
  constexpr size_t kFirstCommands = 3;
  constexpr sim::WorldTime kPrompt = 100 * sim::kMillisecond;
  const LoggedCall& last = calls.back();
  const size_t earlier = calls.size() - 1;
  std::string text = "calls ";
  for (const LoggedCall& call : calls.first(std::min(earlier, kFirstCommands)))
    text += fmt::format("{}; ", call.command);
  if (earlier > kFirstCommands) text += fmt::format("{} more; ", earlier - kFirstCommands);
  text += last.command;
  if (last.returned != INT64_MAX) {
    text += fmt::format(" -> {}", last.reply);
    if (last.returned - calls[0].at > kPrompt) text += ", at " + format_seconds(last.returned);
  }
  return {calls[0].at, std::string(client), text, std::ranges::any_of(calls, &LoggedCall::is_in_evidence)};
}

}  // namespace

std::vector<Performed> as_performed(const RecordedRun& run, const std::vector<sim::ClientOperation>& planned,
                                    sim::WorldTime until) {
  const LoggedCalls all = logged_calls(run, until);
  std::vector<Performed> performed;
  for (const sim::ClientOperation& op : planned) {
    const std::string_view client = client_of(op.text);
    if (const auto calls = all.find({client, op.nth}); calls != all.end())
      performed.push_back(performed_by(client, calls->second));
    else
      performed.push_back({op.at, std::string(client), fmt::format("plans {}; no call follows", behind(" ", op.text))});
  }
  return performed;
}

std::vector<Performed> last_unplanned_calls(const RecordedRun& run, sim::WorldTime until) {
  std::vector<Performed> performed;
  for (const auto& [operation, calls] : logged_calls(run, until))
    if (operation.second == env::TraceEvent::kUnplanned)
      for (size_t i = 0; i < calls.size(); ++i)
        if (i + 1 == calls.size() || calls[i + 1].command != calls[i].command)
          performed.push_back(performed_by(operation.first, std::span(calls).subspan(i, 1)));
  return performed;
}

}  // namespace mneme::cmd
