// System calls about clocks, sleeping, timers and futexes.
#include <linux/futex.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/times.h>

#include <csignal>

#include "sim/guest/call.h"

namespace mneme::sim::guest {

namespace {

// No sleep is shorter, as on a busy machine. Go's runtime would otherwise poll every 20 microseconds.
constexpr Duration kShortestSleep = 500us;

Instant now_of(Call& c) { return c.kernel.env.clock.now(); }
bool is_wall(int clock) { return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_TAI; }

Duration reading_of(Call& c, int clock) {
  if (clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID)
    return std::chrono::microseconds(c.thread.process->calls);
  return is_wall(clock) ? c.kernel.wall_time() : now_of(c) - Instant();
}

// When the clock will show this time, unless it jumps.
Instant instant_of(Call& c, int clock, timespec time) { return now_of(c) + (duration_of(time) - reading_of(c, clock)); }

int64_t seconds_since_epoch(Call& c) {
  const time_t seconds = timespec_of(reading_of(c, CLOCK_REALTIME)).tv_sec;
  return c.put(c[0], seconds), seconds;
}

int64_t sleep_until(Call& c, Instant end, uint64_t remaining) {
  if (c.wait({}, std::max(end, now_of(c) + kShortestSleep)) == Waited::kTimeout) return 0;
  return c.put(remaining, timespec_of(end - now_of(c))), -EINTR;
}

int64_t sleep_by_clock(Call& c) {
  if (c[1] & TIMER_ABSTIME) return sleep_until(c, instant_of(c, c.as_int(0), c.get<timespec>(c[2])), 0);
  return sleep_until(c, deadline_at(c, c[2]), c[3]);
}

// --- Timers

Duration left_of(Call& c, const GuestTimer& timer) {
  return timer.armed() ? std::max<Duration>(timer.at() - now_of(c), 1us) : 0ns;
}

// `first`: kNever stops the timer.
void set_timer(GuestTimer& timer, Instant first, Duration interval) {
  timer.interval = interval > 0ns ? std::max<Duration>(interval, 10us) : 0ns;
  if (timer.armed()) timer.clock.timers().disarm(timer);
  if (first != kNever) timer.clock.timers().arm(timer, std::max(first, timer.clock.now()));
}

void set_alarm(Call& c, Duration first, Duration interval) {
  Process& process = *c.thread.process;
  process.alarm.expired = [&process, &kernel = c.kernel] {
    ::syscall(SYS_pidfd_send_signal, process.handle.get(), SIGALRM, nullptr, 0);
    kernel.signal_sent();
  };
  set_timer(process.alarm, first == 0ns ? kNever : now_of(c) + first, interval);
}

int64_t alarm_call(Call& c) {
  const Duration left = left_of(c, c.thread.process->alarm);
  set_alarm(c, std::chrono::seconds(static_cast<uint32_t>(c[0])), 0ns);
  return std::chrono::ceil<std::chrono::seconds>(left).count();
}

int64_t interval_timer(Call& c) {
  const bool sets = c.number == SYS_setitimer;
  if (c.as_int(0) != ITIMER_REAL) return c.put(c[sets ? 2 : 1], itimerval{}), 0;  // computing takes no time
  const GuestTimer& timer = c.thread.process->alarm;
  const auto wanted = sets ? c.get<itimerval>(c[1]) : itimerval{};
  c.put(c[sets ? 2 : 1], itimerval{timeval_of(timer.interval), timeval_of(left_of(c, timer))});
  if (sets) set_alarm(c, duration_of(wanted.it_value), duration_of(wanted.it_interval));
  return 0;
}

int64_t make_timerfd(Call& c) {
  const int64_t fd = c.thread.tracee.execute(SYS_eventfd2, {0, c[1]});  // both calls have the same flags
  if (fd < 0) return fd;
  TimerFd& made = c.kernel.timerfds.try_emplace(id_of_eventfd(c.fd(fd)), c.kernel.env.clock).first->second;
  made.counter = c.fd(fd);
  made.wall = is_wall(c.as_int(0));
  made.timer.expired = [&made, &kernel = c.kernel] {
    ::eventfd_write(made.counter.get(), 1);
    kernel.readiness.look();
  };
  return fd;
}

int64_t use_timerfd(Call& c) {
  const auto found = c.kernel.timerfds.find(id_of_eventfd(c.fd(c.as_int(0))));
  if (found == c.kernel.timerfds.end()) return -EINVAL;
  TimerFd& fd = found->second;
  const itimerspec old{timespec_of(fd.timer.interval), timespec_of(left_of(c, fd.timer))};
  if (c.number == SYS_timerfd_gettime) return c.put(c[1], old), 0;
  const auto wanted = c.get<itimerspec>(c[2]);
  if (eventfd_t expirations = 0; fd.counter.ready(POLLIN) != 0) ::eventfd_read(fd.counter.get(), &expirations);
  const Instant first = duration_of(wanted.it_value) == 0ns ? kNever
                        : c[1] & TIMER_ABSTIME
                            ? instant_of(c, fd.wall ? CLOCK_REALTIME : CLOCK_MONOTONIC, wanted.it_value)
                            : now_of(c) + duration_of(wanted.it_value);
  set_timer(fd.timer, first, duration_of(wanted.it_interval));
  return c.put(c[3], old), 0;
}

// --- Futexes

int64_t futex_wait(Call& c, Instant deadline, uint32_t bits) {
  FutexWaiter waiter{c.thread, c[0], static_cast<uint32_t>(c[2]), bits};
  if (c.get<uint32_t>(c[0]) != waiter.expected || c.bad_address()) return -EAGAIN;
  c.kernel.futexes.push_back(&waiter);
  struct Leave {
    std::vector<FutexWaiter*>& waiters;
    FutexWaiter* waiter;
    ~Leave() { std::erase(waiters, waiter); }
  } leave{c.kernel.futexes, &waiter};
  const Waited waited = c.wait({}, deadline, [&] { return waiter.woken; });
  if (waited == Waited::kSignal) return deadline == kNever ? Tracee::kInterrupted : -EINTR;
  return waited == Waited::kReady ? 0 : -ETIMEDOUT;
}

int64_t futex_wake(Call& c, int most, uint32_t bits) {
  int woken = 0;
  for (FutexWaiter* waiter : c.kernel.futexes)
    if (woken < most && waiter->address == c[0] && waiter->thread.process == c.thread.process && (waiter->bits & bits))
      woken += !std::exchange(waiter->woken, true);
  if (!(c[1] & FUTEX_PRIVATE_FLAG)) c.kernel.wake_changed_futexes();  // other processes may have another address for it
  return woken;
}

int64_t futex_call(Call& c) {
  const auto bits = static_cast<uint32_t>(c[5]);
  const int clock = c[1] & FUTEX_CLOCK_REALTIME ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  switch (c.as_int(1) & FUTEX_CMD_MASK) {
    case FUTEX_WAIT: return futex_wait(c, deadline_at(c, c[3]), FUTEX_BITSET_MATCH_ANY);
    case FUTEX_WAIT_BITSET:
      return futex_wait(c, c[3] == 0 ? kNever : instant_of(c, clock, c.get<timespec>(c[3])), bits);
    case FUTEX_WAKE: return futex_wake(c, c.as_int(2), FUTEX_BITSET_MATCH_ANY);
    case FUTEX_WAKE_BITSET: return futex_wake(c, c.as_int(2), bits);
    case FUTEX_REQUEUE:  // moving waiters only saves the time of waking them
    case FUTEX_CMP_REQUEUE: return futex_wake(c, INT32_MAX, FUTEX_BITSET_MATCH_ANY);
    default: return c.unsupported();
  }
}

constexpr CallKind kTimeCalls[] = {
    {SYS_clock_gettime, [](Call& c) { return c.put(c[1], timespec_of(reading_of(c, c.as_int(0)))), int64_t{0}; },
     false},
    {SYS_gettimeofday,
     [](Call& c) {
       return c.put(c[0], timeval_of(reading_of(c, CLOCK_REALTIME))), c.put(c[1], uint64_t{0}), int64_t{0};
     },
     false},
    {SYS_time, seconds_since_epoch, false},
    {SYS_clock_getres,
     [](Call& c) {
       return c.put(c[1], timespec{0, 1}), int64_t{0};
     },
     false},
    {SYS_getrusage, [](Call& c) { return c.put(c[1], rusage{}), int64_t{0}; }, false},
    {SYS_times, [](Call& c) { return c.put(c[0], tms{}), int64_t{reading_of(c, CLOCK_MONOTONIC) / 10ms}; }, false},
    {SYS_nanosleep, [](Call& c) { return sleep_until(c, deadline_at(c, c[0]), c[1]); }},
    {SYS_clock_nanosleep, sleep_by_clock},
    {SYS_sched_yield, [](Call& c) { return c.wait({}, now_of(c) + 20us), int64_t{0}; }},
    {SYS_alarm, alarm_call},
    {SYS_setitimer, interval_timer},
    {SYS_getitimer, interval_timer},
    {SYS_timerfd_create, make_timerfd},
    {SYS_timerfd_settime, use_timerfd},
    {SYS_timerfd_gettime, use_timerfd},
    {SYS_timer_create, always<-ENOSYS>},
    {SYS_futex, futex_call},
};

}  // namespace

std::span<const CallKind> time_calls() { return kTimeCalls; }

}  // namespace mneme::sim::guest
