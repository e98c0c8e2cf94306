// `mneme sim --crash-points`: makes the runs of sim/run/crash_points.h for each seed, and groups their failures by
// cause.
#pragma once

#include "cmd/sim/sim_flags.h"
#include "sim/run/run.h"

namespace mneme::cmd {

// Returns the exit code.
int search_crash_points(const SimFlags& flags, const sim::Recipe& recipe);

}  // namespace mneme::cmd
