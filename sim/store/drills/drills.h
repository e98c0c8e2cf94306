// Drills are fuzzers of one part, each with a scenario of its own. One log or one node alone gets more restarts, failed
// calls and damage than a cluster can take in a run. A model knows exactly what the files must hold.
//
// A cluster reaches the same code, but seldom: damage must stay within a regime, FLUSHALL would take the keys of all
// clients, and each restart costs an election. Each function runs in a fiber of the world, suspends, and returns an
// error for a violation.
#pragma once

#include <span>

#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/faults/faults.h"

namespace mneme::sim {

Result<void> drill_log(ToolMachine& machine, uint64_t rounds);
Result<void> drill_node(ToolMachine& machine, uint64_t rounds);
Result<void> drill_backup(ToolMachine& machine, uint64_t rounds);
Result<void> drill_payloads(ToolMachine& machine, uint64_t rounds);

// Adds a machine to the world, and runs the drills on it. `scope` is the world's.
Result<void> run_drills(World& world, fiber::Scope& scope, const Tuning& tuning, std::span<const PlannedDrill> drills);

}  // namespace mneme::sim
