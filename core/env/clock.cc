#include "core/env/clock.h"

namespace mneme::env {

void Clock::sleep_until(fiber::Scheduler& scheduler, Instant at) {
  struct Sleep : fiber::Timer {
    explicit Sleep(fiber::Scheduler& s)
        : Timer([](Timer& timer) {
            auto& self = static_cast<Sleep&>(timer);
            self.scheduler.wake(self.fiber);
          }),
          scheduler(s),
          fiber(s.current()) {}
    fiber::Scheduler& scheduler;
    fiber::Fiber& fiber;
  } sleep(scheduler);
  if (scheduler.cancelled()) return scheduler.throw_unless_unwinding();
  if (scheduler.current().context().killed()) return scheduler.yield();  // a Shield gives a killed process no time
  timers().arm(sleep, at);
  scheduler.park(true);
  if (sleep.armed() && scheduler.cancelled()) scheduler.throw_unless_unwinding();
}

}  // namespace mneme::env
