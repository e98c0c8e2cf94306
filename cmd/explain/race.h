// The story of a race: the few stalls that a failure needs, and what the threads do then, beside the same run without
// the stalls. sim/guest/schedule/narrator.h writes the lines.
#pragma once

#include "cmd/explain/explain.h"

namespace mneme::cmd {

struct ThreadStep {
  sim::WorldTime at = 0;
  std::string thread;  // Includes the machine's name if the run has several servers.
  std::string text;
  std::vector<std::string> callers = {};
};

struct Race {
  std::vector<ThreadStep> failing;
  std::vector<ThreadStep> passing;  // Empty if the run also fails without the stalls, or if the time ran out.
};

// `run` is the recorded run of `recipe`. Returns nullopt if its trace describes no stall. Makes one more run, and
// blocks the thread.
std::optional<Race> find_race(const RecordedRun& run, const sim::Recipe& recipe, TrialPool& pool);

// True if other latencies could tell nothing about the failure, so find_decision() is of no use.
inline bool is_decided_by_stalls(const RecordedRun& run, const sim::Recipe& recipe) {
  const sim::RunResult& result = run.outcome.result;
  return result.faults == 0 && (!recipe.system->definition.empty() || (recipe.edits.stalls && !result.stalls.empty()));
}

// Lines for the terminal.
std::string race_text(const Race& race);
nlohmann::ordered_json to_json(const std::optional<Race>& race);

}  // namespace mneme::cmd
