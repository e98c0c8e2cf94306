// The clocks that the programs of one machine read, and the timers on these clocks.
//
// Virtual time stands still while a thread runs, but programs expect two reads of a clock to differ. So each read
// advances the guests' clocks by kVdsoStep, until they are kMaxLead ahead of the machine's clocks. The next read then
// waits. All processes share the readings (vdso.h), so no thread sees an earlier time than another thread has seen.
#pragma once

#include <ctime>
#include <functional>
#include <vector>

#include "sim/guest/host/host_fd.h"
#include "sim/guest/host/vdso.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

enum class ClockKind : uint8_t { kMonotonic, kWall, kCpu, kInvalid };
ClockKind kind_of_clock(clockid_t clock);

class GuestTimer;

class Clocks {
 public:
  static constexpr Duration kMaxLead = 50us;

  // `root`: the guest's root directory.
  Clocks(Env& env, Machine& machine, const HostFd& root);
  ~Clocks();
  Clocks(const Clocks&) = delete;

  // Call before a thread runs.
  void update();
  // Returns the wall clock's time since the Unix epoch for kWall, and otherwise the monotonic clock's time.
  Duration now(ClockKind kind);
  // Like now(), but for a read by a guest: advances the clocks, and may suspend.
  Duration read(ClockKind kind);
  // Suspends for this much of the world's time, which passes even if a fault stops the machine's clock.
  void spend(Duration time) { steady_.sleep_for(env_.scheduler, time); }
  int64_t& free_reads() { return shared_->free_reads; }  // The counter of the running thread; see vdso.h.
  bool has_running_timer() const;
  void set_coverage_calls(int64_t count) { shared_->coverage_calls = count; }

 private:
  friend class GuestTimer;
  Duration wall_of_machine() const;
  void wall_jumped();

  Env& env_;
  Machine& machine_;
  MachineClock steady_;  // has no drift, like the wall clock
  VdsoClocks* shared_;
  std::vector<GuestTimer*> timers_;  // oldest first
};

// Implements alarm(), POSIX timers, timerfds and waits until a time of day.
class GuestTimer : private fiber::Timer {
 public:
  explicit GuestTimer(Clocks& clocks);
  ~GuestTimer();

  // `due` is a time on the clock `kind`, and the timer follows that clock's jumps. A timer on CPU time never expires,
  // because computing takes no time. With an `interval` of 0, the timer expires once.
  void set(ClockKind kind, Duration due, Duration interval = {});
  void stop(Duration interval = {});
  bool runs() const { return kind_ != ClockKind::kInvalid; }
  Duration left() const;  // Returns 0 if the timer is stopped.
  Duration interval() const { return interval_; }

  // Neither callback may suspend or destroy a timer. `count` is the number of expirations since the last call.
  std::function<void(uint64_t count)> expired;
  std::function<void()> after_wall_jump;  // may be empty

 private:
  friend class Clocks;
  void schedule();
  fiber::TimerQueue& queue() const;

  Clocks& clocks_;
  ClockKind kind_ = ClockKind::kInvalid;  // kInvalid while the timer is stopped.
  Duration due_{};
  Duration interval_{};
};

}  // namespace mneme::sim::guest
