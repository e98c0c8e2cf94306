// The two clocks of one process on a simulated machine.
//
// The monotonic clock runs faster or slower by a drift that may change; at worst it stands still, and it never goes
// back: it is a piecewise linear function of world time. The wall clock has an offset, jumps both ways, and runs at the
// speed of world time.
#pragma once

#include <cstdint>

#include "core/env/clock.h"
#include "sim/world/world.h"

namespace mneme::sim {

// The correct wall time at the beginning of every run, in milliseconds since the Unix epoch.
inline constexpr int64_t kEpochMs = 1'700'000'000'000;

// The largest clock errors of a machine since the beginning of the run.
struct ClockErrors {
  int32_t slowest_ppm = 0;  // lowest drift of the monotonic clock, at most 0
  int32_t fastest_ppm = 0;  // highest drift, at least 0
  int64_t wall_ms = 0;      // largest offset of the wall clock, either way

  void add(int32_t drift_ppm, int64_t wall_offset_ms);
  void add(const ClockErrors& other);
};

class MachineClock final : public env::Clock, private fiber::TimerQueue {
 public:
  MachineClock(World& world, uint32_t actor, int32_t drift_ppm, int64_t wall_offset_ms);
  Instant now() const override { return local(world_.now()); }
  WallTime wall() const override;
  fiber::TimerQueue& timers() override { return *this; }
  // Keeps the machine busy; see MachineOptions::work_percent.
  void spend(Duration work) override;

  void set_drift(int32_t ppm);  // at least -1,000,000, at which the clock stands still
  // From now on timers fire only at the ticks of the machine, which are `ns` of the world's time apart.
  void set_tick(int64_t ns) { tick_ns_ = ns; }
  void jump_wall(int64_t ms) { wall_offset_ms_ += ms; }

 private:
  struct Due : Event {
    explicit Due(MachineClock& c, uint32_t actor) : Event(EventKind::kTimer, actor), clock(c) {}
    void happen() override { clock.due(); }
    MachineClock& clock;
  };
  Instant local(WorldTime at) const;
  void due();
  void next_changed() override;

  World& world_;
  Due due_;
  int64_t tick_ns_ = 1;
  int32_t drift_ppm_;
  int64_t wall_offset_ms_;
  WorldTime base_world_ = 0;  // when the drift last changed
  Instant base_local_;        // what the monotonic clock showed then
};

}  // namespace mneme::sim
