// Makes a system under test from a scenario.
#pragma once

#include "sim/guest/launch/scenario.h"
#include "sim/run/run.h"

namespace mneme::sim::guest {

// The result of a run in which run_guest() has returned this error.
Result<RunResult> result_after(const Error& trouble);

// A run of the result returns kUnsupported if a package is missing, or a program cannot be simulated.
SystemKind system_of(Scenario scenario);

}  // namespace mneme::sim::guest
