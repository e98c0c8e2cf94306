// Drills are fuzzers of one part, each with a scenario of its own. One log or one node alone gets more restarts, failed
// calls and damage than a cluster can take in a run. A model knows exactly what the files must hold.
//
// A cluster reaches the same code, but seldom: damage must stay within a regime, FLUSHALL would take the keys of all
// clients, and each restart costs an election. Each function runs in a fiber of the world, suspends, and returns an
// error for a violation.
#pragma once

#include "sim/store/cluster/disks/tool_machine.h"
#include "sim/store/faults/faults.h"

namespace mneme::sim {

Result<void> drill_log(ToolMachine& machine, uint64_t rounds);
Result<void> drill_node(ToolMachine& machine, uint64_t rounds);
Result<void> drill_passwords(ToolMachine& machine, uint64_t rounds);      // a part of drill_node()
Result<void> drill_old_directory(ToolMachine& machine, uint64_t rounds);  // Also a part of drill_node().
Result<void> drill_backup(ToolMachine& machine, uint64_t rounds);
Result<void> drill_payloads(ToolMachine& machine, uint64_t rounds);
Result<void> drill_space(ToolMachine& machine, uint64_t rounds);
Result<void> drill_commit(ToolMachine& machine, uint64_t rounds);
Result<void> drill_repairs(ToolMachine& machine, uint64_t rounds);
Result<void> drill_races(ToolMachine& machine, uint64_t rounds);

// Adds a machine to the world, and runs the drills on it. `scope` is the world's.
inline Result<void> run_drills(World& world, fiber::Scope& scope, const Tuning& tuning,
                               std::span<const PlannedDrill> drills) {
  if (drills.empty()) return {};
  // Reads are slow, so that a write can be committed while a key is loaded. A whole flush fits into some calls.
  ToolMachine machine(world, scope, "drill", tuning,
                      {.disk = {.read_ns = kMillisecond / 2, .tail_ns = 100 * kMillisecond, .tail_ppm = 20'000}});
  world.trace().set_aside(true);
  Result<void> result;
  for (size_t nth = 0; nth < drills.size() && result; ++nth) {
    constexpr std::array kBySubject{drill_log,   drill_node,   drill_backup,  drill_payloads,
                                    drill_space, drill_commit, drill_repairs, drill_races};
    machine.draw_from(drills[nth].choice);
    result = kBySubject[drills[nth].subject](machine, drills[nth].rounds);
    if (!result) result.error().message.insert(0, fmt::format("in the drill of {}: ", drills[nth].name));
  }
  world.sleep_for(kMillisecond);  // until the last interruption has passed
  world.trace().set_aside(false);
  return result;
}

}  // namespace mneme::sim
