// A node's two clocks, monotonic and wall, and the timers that run on the monotonic one.
#pragma once

#include "core/base/time.h"
#include "core/fiber/fiber.h"
#include "core/fiber/timer.h"

namespace mneme::env {

class Clock {
 public:
  virtual ~Clock() = default;

  // The monotonic clock: may drift or stand still, never goes back. For timers, election timeouts and leases.
  virtual Instant now() const = 0;
  // The wall clock: milliseconds since the Unix epoch as this node's machine reports them; jumps in both directions.
  // Replicated state never reads it directly: core/replica/log_clock.h turns it into log time.
  virtual WallTime wall() const = 0;
  // Timers on the monotonic clock. A timer never fires while now() is before its time.
  virtual fiber::TimerQueue& timers() = 0;
  // Reports that the caller has just computed for about this long. A real clock has seen that itself. A simulated
  // machine is busy for that time after the caller's turn. Does not suspend.
  virtual void spend(Duration /*computing*/) {}

  // Suspends until now() >= at. If `at` has passed already, the fiber still suspends once, so that other fibers and
  // timers that are due run first. Cancellable.
  void sleep_until(fiber::Scheduler& scheduler, Instant at);
  void sleep_for(fiber::Scheduler& scheduler, Duration duration) { sleep_until(scheduler, now() + duration); }
};

}  // namespace mneme::env
