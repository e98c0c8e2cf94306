// System calls about timers: alarm() and setitimer(), timerfds, and POSIX timers.
#include <sys/time.h>
#include <sys/timerfd.h>

#include <algorithm>
#include <cstring>

#include "sim/guest/kernel/call.h"
#include "sim/guest/leniency.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxPosixTimers = 10'000;  // Per process.

itimerspec setting_of(const GuestTimer& timer) { return {timespec_of(timer.interval()), timespec_of(timer.left())}; }

// A relative timer does not follow clock jumps, even if it is on the wall clock.
void start_timer(Call& c, GuestTimer& timer, ClockKind clock, bool absolute, Duration first, Duration interval) {
  if (first != 0ns && clock == ClockKind::kCpu) leniency::note(c.kernel.machine, leniency::kCpuTimers);
  if (first == 0ns)
    timer.stop(c.number == SYS_timerfd_settime ? interval : 0ns);
  else if (absolute || clock == ClockKind::kCpu)
    timer.set(clock, first, interval);
  else
    timer.set(ClockKind::kMonotonic, c.after(first) - Instant(), interval);
}

// For timer_settime() and timerfd_settime(), whose arguments are alike.
int64_t replace_setting(Call& c, GuestTimer& timer, ClockKind clock, const itimerspec& wanted) {
  c.put(c[3], setting_of(timer));
  start_timer(c, timer, clock, (c[1] & TIMER_ABSTIME) != 0, duration_of(wanted.it_value),
              duration_of(wanted.it_interval));
  return 0;
}

// --- Alarms

void set_alarm(Call& c, Duration first, Duration interval) {
  Process& process = *c.thread.process;
  process.alarm.expired = [&process, &kernel = c.kernel](uint64_t) { kernel.signals.send(process, SIGALRM); };
  start_timer(c, process.alarm, ClockKind::kMonotonic, false, first, interval);
}

int64_t alarm_call(Call& c) {
  const Duration left = c.thread.process->alarm.left();
  set_alarm(c, std::chrono::seconds(static_cast<uint32_t>(c[0])), 0ns);
  return left == 0ns ? 0 : std::max<int64_t>((left + 500ms) / 1s, 1);
}

int64_t interval_timer(Call& c) {
  const bool sets = c.number == SYS_setitimer;
  const auto wanted = sets && c[1] != 0 ? c.get<itimerval>(c[1]) : itimerval{};
  for (const timeval& time : {wanted.it_value, wanted.it_interval})
    if (time.tv_sec < 0 || time.tv_usec < 0 || time.tv_usec >= 1'000'000) return -EINVAL;
  if (c.as_int(0) < ITIMER_REAL || c.as_int(0) > ITIMER_PROF || c.bad_address()) return -EINVAL;
  const bool is_real = c.as_int(0) == ITIMER_REAL;  // the others count CPU time, so they never expire
  const GuestTimer& timer = c.thread.process->alarm;
  c.put(c[sets ? 2 : 1], is_real ? itimerval{timeval_of(timer.interval()), timeval_of(timer.left())} : itimerval{});
  if (sets && !is_real && duration_of(wanted.it_value) != 0ns) leniency::note(c.kernel.machine, leniency::kCpuTimers);
  if (sets && is_real) set_alarm(c, duration_of(wanted.it_value), duration_of(wanted.it_interval));
  return 0;
}

// --- Timerfds

int64_t make_timerfd(Call& c) {
  const int clock = c.as_int(0);
  if (clock != CLOCK_REALTIME && clock != CLOCK_MONOTONIC && clock != CLOCK_BOOTTIME) return -EINVAL;
  if (c.as_int(1) & ~(TFD_NONBLOCK | TFD_CLOEXEC)) return -EINVAL;
  TimerFd& file = c.kernel.timerfds.add(c.kernel.clocks, kind_of_clock(clock));
  file.timer.expired = [&file, &kernel = c.kernel](uint64_t count) {
    file.expirations += count;
    if (file.set_readable(true))
      kernel.readiness.look();
    else if (file.is_closed())
      file.timer.stop();
  };
  return file.open(c, c[1]);
}

int64_t get_timerfd(Call& c) {
  const HostFd fd = c.fd(c.as_int(0));
  const TimerFd* file = c.kernel.timerfds.find(fd.status());
  if (!file) return fd ? -EINVAL : -EBADF;
  c.put(c[1], setting_of(file->timer));
  return 0;
}

int64_t set_timerfd(Call& c) {
  constexpr int kAllFlags = TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET;
  const auto wanted = c.get<itimerspec>(c[2]);
  if (!is_valid(wanted.it_value) || !is_valid(wanted.it_interval) || (c.as_int(1) & ~kAllFlags) || c.bad_address())
    return -EINVAL;
  const HostFd fd = c.fd(c.as_int(0));
  TimerFd* file = c.kernel.timerfds.find(fd.status());
  if (!file) return fd ? -EINVAL : -EBADF;
  file->expirations = 0;
  file->cancelled = false;
  file->set_readable(false);
  file->timer.after_wall_jump = {};
  if (c.as_int(1) == kAllFlags && file->clock == ClockKind::kWall)
    file->timer.after_wall_jump = [file] {
      file->cancelled = true;
      file->timer.expired(1);
    };
  return replace_setting(c, file->timer, file->clock, wanted);
}

// --- POSIX timers

// `thread` is an id as the simulator sees it, or 0 for any thread of the process.
void notify(Kernel& kernel, Process& process, int id, pid_t thread, const sigevent& event, uint64_t count) {
  PosixTimer& timer = process.timers.at(id);
  const Thread* receiver = kernel.find_thread(thread != 0 ? thread : process.id);
  if (!receiver || event.sigev_notify == SIGEV_NONE) return;
  const auto is_own = [id](const siginfo_t& info) { return info.si_code == SI_TIMER && info.si_timerid == id; };
  if (std::ranges::any_of(receiver->tracee.queued_signals(thread == 0), is_own)) {
    timer.overruns += count;
    return;
  }
  timer.overruns = count - 1;
  siginfo_t info;
  std::memset(&info, 0, sizeof info);
  info.si_signo = event.sigev_signo;
  info.si_code = SI_TIMER;
  info.si_timerid = id;
  info.si_value = event.sigev_value;
  if (thread != 0)
    ::syscall(SYS_rt_tgsigqueueinfo, process.id, thread, info.si_signo, &info);
  else
    ::syscall(SYS_rt_sigqueueinfo, process.id, info.si_signo, &info);
  kernel.signal_sent(&process);
}

int64_t make_timer(Call& c) {
  Process& process = *c.thread.process;
  const ClockKind clock = kind_of_clock(c.as_int(0));
  if (const int64_t error = check_timer_clock(c.as_int(0))) return error;
  if (process.timers.size() >= kMaxPosixTimers || process.timers_made == INT32_MAX) return -EAGAIN;
  const int id = process.timers_made++;
  sigevent event{};
  event.sigev_signo = SIGALRM;
  event.sigev_value.sival_int = id;
  if (c[1] != 0) event = c.get<sigevent>(c[1]);
  pid_t thread = 0;
  if (event.sigev_notify == SIGEV_THREAD_ID) {
    const Thread* named = c.kernel.find_thread_in_guest(event._sigev_un._tid);
    if (!named || named->process.get() != &process) return -EINVAL;
    thread = named->tracee.id();
  } else if (event.sigev_notify < SIGEV_SIGNAL || event.sigev_notify > SIGEV_THREAD) {
    return -EINVAL;
  }
  if (event.sigev_notify != SIGEV_NONE && (event.sigev_signo <= 0 || event.sigev_signo >= NSIG)) return -EINVAL;
  PosixTimer& made = process.timers.try_emplace(id, c.kernel.clocks, clock).first->second;
  made.timer.expired = [&kernel = c.kernel, &process, id, thread, event](uint64_t count) {
    notify(kernel, process, id, thread, event, count);
  };
  c.put(c[2], id);
  return 0;
}

int64_t use_timer(Call& c) {
  auto& timers = c.thread.process->timers;
  const auto found = timers.find(c.as_int(0));
  if (found == timers.end()) return -EINVAL;
  PosixTimer& posix = found->second;
  switch (c.number) {
    case SYS_timer_getoverrun: return posix.reported_overruns;
    case SYS_timer_gettime: c.put(c[1], setting_of(posix.timer)); return 0;
    case SYS_timer_delete: timers.erase(found); return 0;
    default:
      if (c[2] == 0) return -EINVAL;
      const auto wanted = c.get<itimerspec>(c[2]);
      if (!is_valid(wanted.it_value) || !is_valid(wanted.it_interval) || c.bad_address()) return -EINVAL;
      posix.overruns = 0;
      posix.reported_overruns = 0;
      return replace_setting(c, posix.timer, posix.clock, wanted);
  }
}

constexpr CallKind kTimerCalls[] = {
    {SYS_alarm, alarm_call},
    {SYS_setitimer, interval_timer},
    {SYS_getitimer, interval_timer},
    {SYS_timerfd_create, make_timerfd},
    {SYS_timerfd_settime, set_timerfd},
    {SYS_timerfd_gettime, get_timerfd},
    {SYS_timer_create, make_timer},
    {SYS_timer_settime, use_timer},
    {SYS_timer_gettime, use_timer},
    {SYS_timer_getoverrun, use_timer},
    {SYS_timer_delete, use_timer},
};

}  // namespace

std::span<const CallKind> timer_calls() { return kTimerCalls; }

int64_t read_timerfd(Call& call, const HostFd& fd, TimerFd& file) {
  if (call.number != SYS_read || call[2] < sizeof file.expirations) return -EINVAL;
  if (const int64_t error = call.wait_for(fd, POLLIN)) return error;
  const uint64_t expirations = std::exchange(file.expirations, 0);
  file.set_readable(false);
  if (file.cancelled) {
    file.cancelled = false;
    return -ECANCELED;
  }
  call.put(call[1], expirations);
  return sizeof expirations;
}

}  // namespace mneme::sim::guest
