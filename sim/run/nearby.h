// Searches for a failure near a saved case that passes, because the case may pass only since the program's timing has
// changed.
//
// The runs of the search take turns among these changes of the case:
//   - other latencies, timers and schedules, and other states of the disk after a power loss
//   - a cue (sim/faults/cue.h) becomes an earlier or later one of its kind; the faults go on for longer
//   - the last crash moves to one of the gaps between changes of files that are nearest to its time
#pragma once

#include <optional>

#include "sim/run/trials.h"

namespace mneme::sim {

struct Nearby {
  std::optional<Recipe> failing;  // A recipe that has violated the property.
  RunResult failed = {};          // The result of `failing`.
  size_t runs = 0;
  // The cues of the case at whose kind of change the fault has struck in no run. Empty if the situation was reached.
  std::vector<std::string> unreached = {};
  bool has_cues = false;
};

// `recipe` has a written plan, and `own` is its result. Makes up to `max_runs` runs.
Nearby search_nearby(const Recipe& recipe, const RunResult& own, const std::string& property, size_t max_runs,
                     const RunTrials& run_trials);

// The cues of the plan at which no fault has struck in this run, as Cue::text().
std::vector<std::string> unreached_cues(const Recipe& recipe, const RunResult& result);

}  // namespace mneme::sim
