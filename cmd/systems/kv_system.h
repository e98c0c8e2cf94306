// Describes the key-value store to the simulator's commands (`mneme sim`, `replay`, `scenarios`) as a system that they
// can simulate, and gives them the scenarios that are compiled into the program. main() passes both to a Harness.
#pragma once

#include <span>

#include "cmd/sim/harness.h"

namespace mneme::cmd {

sim::SystemKind kv_system();

// The files of sim/store/scenarios: first the default, `kv`, then the others in the order of their names, then those
// of sim/guest/scenarios. The build generates this function (cmd/cmake/embed_scenarios.cmake). The span is valid until
// the program ends.
std::span<const BuiltInScenario> built_in_scenarios();

}  // namespace mneme::cmd
