#include "sim/world/world_options.h"

#include <algorithm>

#include "core/base/hash.h"
#include "core/base/units.h"

namespace mneme::sim {

namespace {

constexpr OptionSpec kSpecs[] = {
#define X(section, name, unit, lowest, highest, from, to, what) \
  {#section, #name, unit, lowest, highest, from, to, what},
    MNEME_WORLD_OPTIONS(X)
#undef X
};

}  // namespace

std::span<const OptionSpec> specs_of(WorldOption) { return kSpecs; }

void reconcile_world(Options& drawn, const Options& asked, const Fate& fate) {
  constexpr WorldOption kOption = WorldOption::sync_latency;
  if (asked.given(kOption)) return;
  const auto from = static_cast<uint64_t>(asked.range(kOption).from);
  const uint64_t name = xxh3(as_bytes(drawn.spec(kOption).name));
  drawn.fix(kOption,
            static_cast<int64_t>(fate.between(from, static_cast<uint64_t>(drawn[kOption]), Choice::kSwarm, name, 2)));
}

WorldOptions world_options(const Options& o) {
  WorldOptions world;
  world.latency_base_ns = o[WorldOption::latency] * 1000;
  world.latency_tail_ns = o[WorldOption::latency_tail] * 1000;
  world.latency_tail_ppm = o[WorldOption::latency_tail] > 0 ? 20'000 : 0;
  world.split_ppm = static_cast<uint32_t>(o[WorldOption::split]);
  world.crumble_ppm = static_cast<uint32_t>(o[WorldOption::crumble]);
  world.coalesce_ppm = static_cast<uint32_t>(o[WorldOption::coalesce]);
  world.bandwidth = static_cast<uint64_t>(o[WorldOption::bandwidth]) * limits::kKiB;
  world.stack_bytes =
      std::max(fiber::Scheduler::kDefaultStackBytes, static_cast<size_t>(o[WorldOption::stack]) * limits::kKiB);
  world.schedule.strategy = static_cast<Strategy>(o[WorldOption::strategy]);
  world.schedule.depth = static_cast<uint32_t>(o[WorldOption::depth]);
  world.schedule.stretch = static_cast<uint64_t>(o[WorldOption::stretch]);
  world.schedule.window_ns = o[WorldOption::window] * 1000;
  world.rarely_enabled_ppm = static_cast<uint32_t>(o[WorldOption::rarely]);
  world.rarely_fires_ppm = 20'000;
  return world;
}

MachineOptions server_options(const Options& o, const Fate& fate, uint32_t n) {
  MachineOptions machine;
  machine.disk_blocks = o[WorldOption::disk_blocks] != 0;
  machine.compute_ns = o[WorldOption::compute] * 1000;
  machine.work_percent = o[WorldOption::work_time];
  machine.drift_ppm = static_cast<int32_t>(fate.between(0, 2000, Choice::kClockDrift, n, 2)) - 1000;
  machine.wall_offset_ms = static_cast<int64_t>(fate.between(0, 2000, Choice::kWallOffset, n)) - 1000;
  const uint64_t slower = fate.between(0, static_cast<uint64_t>(o[WorldOption::sync_spread]), Choice::kMachine, n, 0);
  machine.disk.sync_ns = o[WorldOption::sync_latency] * 1000 * static_cast<int64_t>(1 + slower);
  machine.disk.write_ns = machine.disk.sync_ns / 10;
  machine.disk.file_system = static_cast<FileSystemKind>(o[WorldOption::file_system]);
  return machine;
}

}  // namespace mneme::sim
