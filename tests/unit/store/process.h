// Runs one process on a simulated machine with the name "host".
#pragma once

#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

// Returns the error message of the process, or "" if it has succeeded.
inline std::string error_of_process(const Tuning& tuning, const Machine::Program& program) {
  World world(1, {}, nullptr);
  Result<void> result;
  world.run([&] {
    result = fiber::with_scope(
        world.scheduler(), [&](fiber::Scope& scope) { return ToolMachine(world, scope, "host", tuning).run(program); });
  });
  return result ? "" : result.error().message;
}

}  // namespace mneme::sim
