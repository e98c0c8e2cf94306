// Guesses which faults of a failed run have caused the failure, for systems whose runs are too costly to leave out one
// fault after the other.
//
// The cause is usually among the last faults that were in effect before the violation. Without the earlier ones, all
// work shifts in time, and a fault would miss its moment. So each suspect is tied to the change of a file that came
// just before it (sim/faults/cue.h).
#pragma once

#include "sim/run/draft.h"

namespace mneme::sim {

// Returns plans with a few of the draft's faults, the likeliest first. `failed` is the result of the draft's run with
// FileSurvey::lists_changes.
std::vector<std::vector<FaultPtr>> suspects_of(const Draft& draft, const RunResult& failed);

}  // namespace mneme::sim
