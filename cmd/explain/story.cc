#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "cmd/common/text_layout.h"
#include "cmd/common/word_match.h"
#include "cmd/explain/calls.h"
#include "cmd/explain/explain.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// Lists machines: "n1 to n5", or "n1, n2, n4".
std::string list(const std::vector<std::string>& machines) {
  auto number = [](const std::string& name) { return std::atoi(name.c_str() + name.find_first_of("0123456789")); };
  const bool numbered = std::ranges::all_of(
      machines, [](const std::string& name) { return name.find_first_of("0123456789") != name.npos; });
  if (numbered && machines.size() > 2 &&
      number(machines.back()) - number(machines.front()) + 1 == static_cast<int>(machines.size()))
    return fmt::format("{} to {}", machines.front(), machines.back());
  return fmt::format("{}", fmt::join(machines, ", "));
}

bool is_election(const LogLine& line) { return line.is(env::TraceEvent::kBecameLeader); }

// Adds the operation: its call, its last attempt if there were several, and its return. A short operation is one step,
// unless one of `others` happened meanwhile, or another operation returned.
void add_operation(const RecordedRun& run, const sim::Evidence& evidence, const std::vector<Step>& others,
                   std::vector<Step>& steps) {
  const size_t space = evidence.text.find(' ');
  const std::string client = evidence.text.substr(0, space);
  const std::string call = space == evidence.text.npos ? evidence.text : evidence.text.substr(space + 1);
  const bool open = evidence.returned < evidence.called;
  std::string returned = open                     ? call + ", whose outcome is unknown"
                         : evidence.reply.empty() ? call + " returns"
                                                  : fmt::format("{} -> {}", call, evidence.reply);
  std::vector<Step> attempts;
  for (const LogLine& line : run.lines) {
    if (line.at < evidence.called || line.area != "client" || run.machines[line.actor] != client) continue;
    if (line.at == evidence.returned && line.text.starts_with(call + " -> ")) returned = line.text;  // has the server
    if (line.text.starts_with("sends " + call) && (open || line.at <= evidence.returned))
      attempts.push_back({line.at, Step::Kind::kOperation, client, line.text});
  }
  constexpr sim::WorldTime kShort = 100 * sim::kMillisecond;
  auto meanwhile = [&](sim::WorldTime at) { return at > evidence.called && at < evidence.returned; };
  const bool one_step =
      open || (evidence.returned - evidence.called < kShort && attempts.size() < 2 &&
               std::ranges::none_of(others, meanwhile, &Step::at) &&
               std::ranges::none_of(run.outcome.result.evidence, meanwhile, &sim::Evidence::returned));
  if (!one_step) steps.push_back({evidence.called, Step::Kind::kOperation, client, "calls " + call});
  if (attempts.size() > 1) steps.emplace_back(attempts.back()).text += fmt::format(" (attempt {})", attempts.size());
  for (const sim::Effect& effect : evidence.effects)
    steps.push_back(
        {effect.at, Step::Kind::kEffect, effect.server == 0 ? "" : run.machines[effect.server], effect.text});
  const std::string note = evidence.dependency.empty() ? evidence.note : "";  // a cycle is shown as a whole
  steps.push_back({open ? evidence.called : evidence.returned, Step::Kind::kOperation, client, returned,
                   evidence.possible.empty() ? note : "possible: " + evidence.possible});
}

// Makes one step of machines that start again one after the other.
void join_restarts(std::vector<Step>& steps) {
  for (size_t i = 0; i < steps.size(); ++i) {
    std::vector<std::string> machines;
    size_t end = i;
    for (; end < steps.size() && steps[end].kind == Step::Kind::kRestart; ++end)
      if (std::ranges::find(machines, steps[end].machine) == machines.end()) machines.push_back(steps[end].machine);
    if (machines.size() < 2) continue;
    std::ranges::sort(machines);
    steps[i].machine.clear();
    steps[i].text = fmt::format("{} start again", list(machines));
    if (steps[end - 1].at - steps[i].at >= sim::kMillisecond)
      steps[i].text += fmt::format(", the last at {}", format_seconds(steps[end - 1].at));
    steps.erase(steps.begin() + static_cast<ptrdiff_t>(i) + 1, steps.begin() + static_cast<ptrdiff_t>(end));
  }
}

// Returns the numbered parts in `text` that are of the same kind as `like`. For "group 2", these are "group 3", its
// folder "group-3", and "shard 3", as operators call a group.
std::set<std::string> parts_named_in(std::string_view text, std::string_view like) {
  const std::string kind(like.substr(0, like.find(' ')));
  std::set<std::string> parts;
  for (const std::string& word : {kind + " ", kind + "-", kind == "group" ? "shard " : kind + " "})
    for (size_t at = text.find(word); at != text.npos; at = text.find(word, at + 1)) {
      const std::string_view rest = text.substr(at + word.size());
      const std::string_view number = rest.substr(0, rest.find_first_not_of("0123456789"));
      if (!number.empty()) parts.insert(fmt::format("{} {}", kind, number));
    }
  return parts;
}

// For a violation that does not list its parts. Elections show what the system calls a part.
std::vector<std::string> parts_in_summary(const RecordedRun& run) {
  const auto election = std::ranges::find_if(run.lines, is_election);
  if (election == run.lines.end() || !election->event.part.contains(' ')) return {};
  const std::set<std::string> parts = parts_named_in(run.outcome.result.summary, election->event.part);
  return {parts.begin(), parts.end()};
}

}  // namespace

std::string fault_in_words(std::string text) {
  for (size_t begin = text.find('{'); begin != text.npos; begin = text.find('{', begin + 1)) {
    const size_t end = text.find('}', begin);
    if (end == text.npos) break;
    std::vector<std::string> machines(1);
    for (char c : text.substr(begin + 1, end - begin - 1))
      if (c == ',')
        machines.emplace_back();
      else
        machines.back() += c;
    text.replace(begin, end - begin + 1, list(machines));
  }
  for (const std::string_view no_time : {" for 0.000 s", " for up to 0.000 s"})
    if (const size_t at = text.find(no_time); at != text.npos) text.replace(at, no_time.size(), " for an instant");
  return text;
}

bool Story::concerns(std::string_view text) const {
  if (parts.empty()) return true;
  const std::set<std::string> named = parts_named_in(text, parts.front());
  return named.empty() ||
         std::ranges::any_of(parts, [&](const std::string& part) { return named.contains(part) || names(text, part); });
}

std::string Story::lines_that_concern(std::string_view lines) const {
  std::string kept;
  for (size_t left_out = lines.npos; !lines.empty();) {  // the indentation of the line that was left out
    const std::string_view line = lines.substr(0, std::min(lines.find('\n'), lines.size() - 1) + 1);
    if (const size_t indent = line.find_first_not_of(' '); indent <= left_out)
      left_out = concerns(line) ? lines.npos : indent;
    if (left_out == lines.npos) kept += line;
    lines.remove_prefix(line.size());
  }
  return kept;
}

Story tell(const RecordedRun& run) {
  const sim::RunResult& result = run.outcome.result;
  Story story;
  story.violated = sim::violated_at(result);
  if (!result.part.empty()) story.parts.push_back(result.part);
  story.from = INT64_MAX;
  for (const sim::Evidence& one : result.evidence) {
    story.from = std::min(story.from, one.called);
    auto add = [](std::vector<std::string>& to, const std::string& what) {
      if (!what.empty() && std::ranges::find(to, what) == to.end()) to.push_back(what);
    };
    add(story.keys, one.key);
    add(story.parts, one.part);
  }
  if (story.parts.empty()) story.parts = parts_in_summary(run);
  if (story.violated < 0 && !run.lines.empty()) story.violated = run.lines.back().at;
  for (const LogLine& line : run.lines)
    if (line.is_fault() && line.at <= story.violated) story.from = std::min(story.from, line.at);
  story.from = std::min(story.from, story.violated);

  std::set<uint32_t> started;
  std::map<uint32_t, int> ends;         // by server, since the last fault
  std::map<std::string, Step> leaders;  // before the story begins, by part
  std::vector<Step>& steps = story.steps;
  sim::WorldTime healed_at = -1;
  for (const LogLine& line : run.lines) {
    if (line.at > story.violated) break;
    if (line.is_fault()) {
      steps.push_back({line.at, Step::Kind::kFault, "", fault_in_words(line.text)});
      ends.clear();
    }
    if (line.area == "world" && line.text.starts_with("healed")) healed_at = line.at;
    if (line.area == "difference" && result.cause.empty())
      steps.push_back({line.at, Step::Kind::kEffect, "", line.text});
    if (line.actor == 0 || line.actor > run.servers || line.level < env::Level::kNotice || line.area == "thread")
      continue;
    const std::string& machine = run.machines[line.actor];
    if (line.area == "process") {
      if (ends[line.actor] >= 2) continue;  // the server ends after each start
      ends[line.actor] += line.is(env::TraceEvent::kProcessFailed);
      if (line.is(env::TraceEvent::kProcessStarted) && !started.insert(line.actor).second)
        steps.push_back({line.at, Step::Kind::kRestart, machine,
                         line.at == healed_at ? "starts again, because all faults end now" : "starts again"});
      if (line.is(env::TraceEvent::kProcessFailed)) steps.push_back({line.at, Step::Kind::kOther, machine, line.text});
      continue;
    }
    if (!story.concerns(line.text)) continue;
    Step step{line.at, is_election(line) ? Step::Kind::kElection : Step::Kind::kOther, machine, line.text};
    if (line.at >= story.from)
      steps.push_back(std::move(step));
    else if (is_election(line))
      leaders[line.event.part] = std::move(step);
  }
  for (auto& [part, step] : leaders)
    if (!story.parts.empty()) steps.push_back(std::move(step));
  const std::vector<Step> others = steps;
  for (const sim::Evidence& one : result.evidence) add_operation(run, one, others, steps);
  std::ranges::stable_sort(steps, {}, &Step::at);
  auto same = [](const Step& a, const Step& b) { return a.at == b.at && a.machine == b.machine && a.text == b.text; };
  steps.erase(std::ranges::unique(steps, same).begin(), steps.end());
  join_restarts(steps);
  return story;
}

void add_necessity(Story& story, const RecordedRun& run, const sim::Draft& plan, const sim::Necessity& notes) {
  for (Step& step : story.steps)
    for (size_t i = 0; i < plan.faults.size(); ++i)
      if (step.kind == Step::Kind::kFault && step.at == plan.faults[i]->at &&
          step.text == fault_in_words(as_struck(run, *plan.faults[i])))
        step.note = notes.faults[i];
  auto add = [&](const Performed& op, const std::string& note) {
    if (!op.is_in_evidence && op.at <= story.violated)
      story.steps.push_back({op.at, Step::Kind::kContext, op.client, op.text, note});
  };
  constexpr size_t kFewOperations = 16;  // so many are told even if nobody has tried to leave them out
  for (size_t i = 0; const Performed& op : as_performed(run, plan.operations, story.violated))
    if (const std::string& note = notes.operations[i++]; !note.empty() || plan.operations.size() <= kFewOperations)
      add(op, note);
  for (const Performed& op : last_unplanned_calls(run, story.violated)) add(op, "closing operation");
  std::ranges::stable_sort(story.steps, {}, &Step::at);
  if (const auto first = std::ranges::find(story.steps, Step::Kind::kContext, &Step::kind); first != story.steps.end())
    story.from = std::min(story.from, first->at);
}

std::string share_of_plan(sim::PlanSize needed, sim::PlanSize planned, const RecordedRun& run) {
  std::string out = fmt::format("{} of {} faults", grouped(needed.faults), grouped(planned.faults));
  if (needed.stalls > 0 || (planned.stalls > 0 && planned.faults == 0))
    out = fmt::format("{}{} of {} stalls of threads", planned.faults > 0 ? out + ", " : "", grouped(needed.stalls),
                      grouped(planned.stalls));
  if (planned.operations > 0)
    out += fmt::format(" and {} of {} operations", grouped(needed.operations), grouped(planned.operations));
  const sim::WorldTime violated = sim::violated_at(run.outcome.result);
  if (const size_t closing = last_unplanned_calls(run, violated < 0 ? INT64_MAX : violated).size())
    out += fmt::format(", and {} closing operation{}", closing, closing == 1 ? "" : "s");
  return out;
}

std::string_view name_of(Step::Kind kind) {
  static constexpr std::string_view kNames[] = {"other",  "restart", "context",  "election",
                                                "effect", "fault",   "operation"};
  return kNames[static_cast<size_t>(kind)];
}

}  // namespace mneme::cmd
