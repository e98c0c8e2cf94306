// System calls that read clocks, or sleep.
#include <sys/resource.h>
#include <sys/time.h>
#include <sys/times.h>
#include <sys/timex.h>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

// No sleep is shorter, as on a busy machine. Go's runtime would otherwise poll every 20 microseconds.
constexpr Duration kShortestSleep = 500us;

Duration reading_of(Call& c, ClockKind clock) {
  return clock == ClockKind::kCpu ? std::chrono::microseconds(c.thread.process->time_slices)
                                  : c.kernel.clocks.read(clock);
}

int64_t read_clock(Call& c) {
  const ClockKind clock = kind_of_clock(c.as_int(0));
  if (clock == ClockKind::kInvalid) return -EINVAL;
  c.put(c[1], timespec_of(c.number == SYS_clock_getres ? 1ns : reading_of(c, clock)));
  return 0;
}

int64_t time_of_day(Call& c) {
  c.put(c[0], timeval_of(reading_of(c, ClockKind::kWall)));
  c.put(c[1], uint64_t{0});  // the time zone
  return 0;
}

int64_t seconds_since_epoch(Call& c) {
  const time_t seconds = timespec_of(reading_of(c, ClockKind::kWall)).tv_sec;
  c.put(c[0], seconds);
  return seconds;
}

// The machine believes that its clock is synchronised.
int64_t clock_adjustment(Call& c) {
  const uint64_t address = c[c.number == SYS_adjtimex ? 0 : 1];
  if (c.get<timex>(address).modes != 0) return -EPERM;
  c.put(address, std::array<char, sizeof(timex)>{});
  c.put(address + offsetof(timex, time), timeval_of(reading_of(c, ClockKind::kWall)));
  return TIME_OK;
}

int64_t resource_usage(Call& c) {
  rusage usage{};
  if (c.as_int(0) != RUSAGE_CHILDREN) usage.ru_utime = timeval_of(reading_of(c, ClockKind::kCpu));
  c.put(c[1], usage);
  return 0;
}

int64_t process_times(Call& c) {
  c.put(c[0], tms{.tms_utime = reading_of(c, ClockKind::kCpu) / 10ms});
  return reading_of(c, ClockKind::kMonotonic) / 10ms;
}

int64_t sleep_for(Call& c, uint64_t address, uint64_t remaining) {
  const auto time = c.get<timespec>(address);
  if (!is_valid(time) || c.bad_address()) return -EINVAL;
  const Instant end = c.after(duration_of(time));
  if (c.wait({}, std::max(end, c.after(kShortestSleep))) == Waited::kTimeout) return 0;
  c.put(remaining, timespec_of(end - Instant() - c.kernel.clocks.now(ClockKind::kMonotonic)));
  return -EINTR;
}

int64_t sleep_by_clock(Call& c) {
  if (const int64_t error = check_timer_clock(c.as_int(0))) return error;
  if (!(c[1] & TIMER_ABSTIME)) return sleep_for(c, c[2], c[3]);
  const auto end = c.get<timespec>(c[2]);
  if (!is_valid(end) || c.bad_address()) return -EINVAL;
  return c.wait_until(kind_of_clock(c.as_int(0)), duration_of(end)) == Waited::kTimeout ? 0 : -EINTR;
}

int64_t yield_processor(Call& c) {
  c.wait({}, c.after(20us));
  return 0;
}

constexpr CallKind kTimeCalls[] = {
    {SYS_clock_gettime, read_clock, false},
    {SYS_clock_getres, read_clock, false},
    {SYS_gettimeofday, time_of_day, false},
    {SYS_time, seconds_since_epoch, false},
    {SYS_getrusage, resource_usage, false},
    {SYS_times, process_times, false},
    {SYS_adjtimex, clock_adjustment},
    {SYS_clock_adjtime, clock_adjustment},
    {SYS_clock_settime, always<-EPERM>},
    {SYS_settimeofday, always<-EPERM>},
    {SYS_nanosleep, [](Call& c) { return sleep_for(c, c[0], c[1]); }},
    {SYS_clock_nanosleep, sleep_by_clock},
    {SYS_sched_yield, yield_processor},
};

}  // namespace

std::span<const CallKind> time_calls() { return kTimeCalls; }

int64_t check_timer_clock(clockid_t clock) {
  if (clock == CLOCK_MONOTONIC_RAW || clock == CLOCK_MONOTONIC_COARSE || clock == CLOCK_REALTIME_COARSE)
    return -EOPNOTSUPP;
  return kind_of_clock(clock) == ClockKind::kInvalid ? -EINVAL : 0;
}

}  // namespace mneme::sim::guest
