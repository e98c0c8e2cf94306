// Finds the first event at which two runs of one seed differ, for `mneme sim --verify`.
#pragma once

#include <string>

#include "sim/run/run.h"

namespace mneme::cmd {

// Repeats both runs of a seed that diverged, compares their trace hashes after each event, and describes the first
// event that differs, in lines for the report.
std::string find_divergence(const sim::Recipe& recipe, uint64_t seed, const sim::Branches& branches);

// Runs the recipe, and writes the trace hash at each event to a file: 8 bytes each. Returns the exit code. One of the
// two runs calls this in a new process, as `sim-hashes CASE FILE`.
int write_hashes(const sim::Recipe& recipe, const std::string& path);

}  // namespace mneme::cmd
