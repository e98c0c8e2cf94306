#include "sim/world/machine_clock.h"

#include <algorithm>
#include <cstdlib>

#include "sim/world/machine.h"

namespace mneme::sim {

namespace {
constexpr int64_t kPpm = 1'000'000;
constexpr int64_t kEternity = INT64_MAX / 4;  // in world time: longer than any run
}  // namespace

MachineClock::MachineClock(World& world, uint32_t actor, int32_t drift_ppm, int64_t wall_offset_ms)
    : world_(world),
      due_(*this, actor),
      drift_ppm_(drift_ppm),
      wall_offset_ms_(wall_offset_ms),
      base_world_(world.now()) {
  // A monotonic clock begins at an arbitrary value, so instants of different processes cannot be compared.
  base_local_ =
      Instant{static_cast<int64_t>(world.fate().between(0, 1'000'000'000'000, Choice::kClockDrift, actor, 1))};
}

Instant MachineClock::local(WorldTime at) const {
  const int64_t elapsed = at - base_world_;
  const int64_t speed = kPpm + drift_ppm_;
  // The product fits in the first hours of a run, which avoids the slow 128-bit division.
  if (int64_t product = 0; !__builtin_mul_overflow(elapsed, speed, &product))
    return base_local_ + Duration(product / kPpm);
  return base_local_ + Duration(static_cast<int64_t>(static_cast<__int128>(elapsed) * speed / kPpm));
}

WallTime MachineClock::wall() const { return {kEpochMs + world_.now() / 1'000'000 + wall_offset_ms_}; }

void MachineClock::spend(Duration work) {
  Machine& machine = world_.machine(due_.actor());
  // Unwinding after a crash takes no time.
  if (!machine.unwinding()) machine.cpu().work(work.count() * machine.options().work_percent / 100);
}

void MachineClock::set_drift(int32_t ppm) {
  CHECK(ppm >= -kPpm);
  base_local_ = local(world_.now());
  base_world_ = world_.now();
  drift_ppm_ = ppm;
  next_changed();
}

void MachineClock::next_changed() {
  // Computes the first world time at which local() reaches next(), rounded up so that no timer fires early. If the
  // clock stands still, or nearly so, only timers that are already due fire.
  const int64_t wanted = (next() - base_local_).count();
  const int64_t speed = kPpm + drift_ppm_;
  WorldTime at = world_.now();
  if (wanted > 0) {
    const __int128 elapsed = speed > 0 ? (static_cast<__int128>(wanted) * kPpm + speed - 1) / speed : kEternity;
    if (next() == kNever || elapsed >= kEternity) {
      world_.events().cancel(due_);
      return;
    }
    const WorldTime exactly = base_world_ + static_cast<int64_t>(elapsed);
    const WorldTime phase = due_.actor() * tick_ns_ * 5 / 13;  // machines do not tick together
    if (exactly > at) at = exactly + (tick_ns_ - 1 - (exactly + phase) % tick_ns_);
  }
  // An event that is scheduled earlier stays: when it happens, fire_due() calls next_changed() again.
  if (due_.scheduled() && due_.at() <= at) return;
  world_.events().schedule(due_, at);
}

void MachineClock::due() { fire_due(now()); }

void ClockErrors::add(int32_t drift_ppm, int64_t wall_offset_ms) {
  add({std::min(drift_ppm, 0), std::max(drift_ppm, 0), std::abs(wall_offset_ms)});
}

void ClockErrors::add(const ClockErrors& other) {
  slowest_ppm = std::min(slowest_ppm, other.slowest_ppm);
  fastest_ppm = std::max(fastest_ppm, other.fastest_ppm);
  wall_ms = std::max(wall_ms, other.wall_ms);
}

}  // namespace mneme::sim
