#include "cmd/explain/race.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "cmd/common/plain_text.h"
#include "cmd/common/text_layout.h"
#include "core/base/text.h"
#include "sim/run/stall.h"

namespace mneme::cmd {

namespace {

std::vector<ThreadStep> thread_steps(const RecordedRun& run) {
  std::vector<ThreadStep> steps;
  for (const LogLine& line : run.lines) {
    if (line.area == "stack" && !steps.empty()) steps.back().callers.push_back(line.text);
    if (line.area != "thread" || !line.text.starts_with(line.event.part + " ")) continue;
    const std::string& thread = line.event.part;
    steps.push_back({line.at, run.servers > 1 ? run.machines[line.actor] + " " + thread : thread,
                     line.text.substr(thread.size() + 1)});
  }
  return steps;
}

std::string steps_text(const std::vector<ThreadStep>& steps, size_t max_steps, size_t max_callers) {
  const std::span shown(steps.data(), std::min(steps.size(), max_steps));
  size_t width = 0;
  for (const ThreadStep& step : shown) width = std::max(width, step.thread.size());
  std::string text;
  for (const ThreadStep& step : shown) {
    const std::string begin = fmt::format("    {}  {:<{}}  ", format_seconds(step.at), printable(step.thread), width);
    text += wrapped(begin + printable(step.text), begin.size()) + "\n";
    for (const std::string& caller : std::span(step.callers.data(), std::min(step.callers.size(), max_callers)))
      text += fmt::format("{:{}}  from {}\n", "", begin.size(), printable(caller));
  }
  return text + (shown.size() < steps.size() ? fmt::format("    and {} more\n", steps.size() - shown.size()) : "");
}

nlohmann::ordered_json steps_json(const std::vector<ThreadStep>& steps) {
  auto list = nlohmann::ordered_json::array();
  for (const ThreadStep& step : steps)
    list.push_back({{"s", static_cast<double>(step.at) / 1e9},
                    {"thread", step.thread},
                    {"text", step.text},
                    {"callers", step.callers}});
  return list;
}

}  // namespace

std::optional<Race> find_race(const RecordedRun& run, const sim::Recipe& recipe, TrialPool& pool) {
  Race race{thread_steps(run)};
  if (race.failing.empty() || !recipe.edits.stalls) return {};
  sim::Recipe calm = recipe;
  calm.edits.stalls->clear();
  for (const std::string& line : *recipe.edits.stalls) {
    sim::Stall stall = sim::stall_from(line).value();
    stall.duration = {};
    calm.edits.stalls->insert(words_of(stall));
  }
  const std::optional<RecordedRun> other = record_run(calm, pool);
  if (other && other->outcome.result.verdict == sim::RunVerdict::kPassed) race.passing = thread_steps(*other);
  return race;
}

std::string race_text(const Race& race) {
  constexpr size_t kMaxSteps = 20, kMaxPassingSteps = 8, kMaxCallers = 3;
  std::string text = "  the threads:\n" + steps_text(race.failing, kMaxSteps, kMaxCallers);
  if (!race.passing.empty()) text += "  a run that passes:\n" + steps_text(race.passing, kMaxPassingSteps, 0);
  return text;
}

nlohmann::ordered_json to_json(const std::optional<Race>& race) {
  if (!race) return nullptr;
  return {{"failing", steps_json(race->failing)}, {"passing", steps_json(race->passing)}};
}

}  // namespace mneme::cmd
