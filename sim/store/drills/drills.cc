#include "sim/store/drills/drills.h"

#include <fmt/format.h>

namespace mneme::sim {

Result<void> run_drills(World& world, fiber::Scope& scope, const Tuning& tuning, std::span<const PlannedDrill> drills) {
  if (drills.empty()) return {};
  // Reads are slow, so that a write can be committed while a key is loaded.
  ToolMachine machine(world, scope, "drill", tuning, {.disk = {.read_ns = kMillisecond / 2}});
  world.trace().set_aside(true);
  Result<void> result;
  for (size_t nth = 0; nth < drills.size() && result; ++nth) {
    constexpr std::array kBySubject{drill_log, drill_node, drill_backup, drill_payloads};
    machine.draw_from(drills[nth].choice);
    result = kBySubject[drills[nth].subject](machine, drills[nth].rounds);
    if (!result) result.error().message.insert(0, fmt::format("in the drill of {}: ", drills[nth].name));
  }
  world.sleep_for(kMillisecond);  // until the last interruption has passed
  world.trace().set_aside(false);
  return result;
}

}  // namespace mneme::sim
