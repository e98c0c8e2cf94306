// System calls about processes, signals, and the machine: guests see one processor and 8 GiB of memory.
#include <sched.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>

#include <cstring>

#include "sim/guest/call.h"

namespace mneme::sim::guest {

namespace {

bool is_main(const Thread& thread) { return thread.tracee.id() == thread.process->id; }

int64_t clone_call(Call& c) {
  if (c[0] & CLONE_PIDFD) return -EINVAL;  // as on older kernels
  return c[0] & (CLONE_UNTRACED | CLONE_NEWUSER) ? c.unsupported() : kNative;
}

// Linux reports neither of these two under the id of the calling thread.
int64_t exec_call(Call& c) { return is_main(c.thread) ? kNative : c.unsupported(); }
int64_t exit_thread(Call& c) {
  return is_main(c.thread) && c.kernel.threads_of(*c.thread.process) > 1 ? c.unsupported() : kNative;
}

int64_t wait_for_child(Call& c) {
  const bool with_info = c.number == SYS_waitid;
  const size_t options = with_info ? 3 : 2;
  const bool may_wait = (c[options] & WNOHANG) == 0;
  c.arguments[options] |= WNOHANG;
  c.put(std::exchange(c.arguments[options + 1], 0), rusage{});
  for (;;) {
    const int64_t result = c.execute();
    if (result != 0 || !may_wait || (with_info && c.get<siginfo_t>(c[2]).si_pid != 0) || c.bad_address()) return result;
    const uint64_t events = c.kernel.signal_events();
    if (c.wait({}, kNever, [&] { return c.kernel.signal_events() != events; }) == Waited::kSignal)
      return Tracee::kInterrupted;
  }
}

// The receiver is stopped, so it handles the signal when the simulator next answers one of its calls.
int64_t send_signal(Call& c) {
  const int64_t result = c.execute();
  c.kernel.signal_sent();
  return result;
}

int64_t wait_for_handler(Call& c) {
  const uint64_t mask = c.number == SYS_pause ? 0 : c[0];
  c.wait({}, kNever, {}, mask);
  return c.interrupted(mask);
}

int64_t take_signal(Call& c) {
  const auto wanted = c.get<uint64_t>(c[0]);
  const Waited waited =
      c.wait({}, deadline_at(c, c[2]), [&] { return (c.kernel.signals_of(c.thread).pending & wanted) != 0; });
  return waited == Waited::kReady ? kNative : waited == Waited::kTimeout ? -EAGAIN : -EINTR;
}

int64_t make_signalfd(Call& c) {
  const int64_t fd = c.as_int(0) >= 0 ? c.as_int(0) : c.thread.tracee.execute(SYS_eventfd2, {0, c[3]});
  if (fd < 0) return fd;
  if (id_of_eventfd(c.fd(fd)).empty()) return -EINVAL;
  c.thread.process->signalfds[static_cast<int>(fd)] = {c.fd(fd), c.get<uint64_t>(c[1])};
  c.kernel.signal_sent();
  return fd;
}

int64_t get_random(Call& c) {
  const std::string bytes = c.kernel.random_bytes(std::min<size_t>(c[1], kMostCallBytes));
  c.write(c[0], bytes.data(), bytes.size());
  return std::ssize(bytes);
}

int64_t system_information(Call& c) {
  struct sysinfo about;
  std::memset(&about, 0, sizeof about);
  about.uptime = timespec_of(c.kernel.env.clock.now() - Instant()).tv_sec;
  about.totalram = uint64_t{8} << 30;
  about.freeram = about.totalram / 2;
  about.procs = about.mem_unit = 1;
  return c.put(c[0], about), 0;
}

constexpr CallKind kProcessCalls[] = {
    {SYS_clone, clone_call},
    {SYS_execve, exec_call},
    {SYS_exit, exit_thread},
    {SYS_wait4, wait_for_child},
    {SYS_waitid, wait_for_child},
    {SYS_kill, send_signal},
    {SYS_tkill, send_signal},
    {SYS_tgkill, send_signal},
    {SYS_pause, wait_for_handler},
    {SYS_rt_sigsuspend, wait_for_handler},
    {SYS_rt_sigtimedwait, take_signal},
    {SYS_signalfd4, make_signalfd},
    {SYS_getrandom, get_random},
    {SYS_sysinfo, system_information},
    // With several processors, threads spin while they wait for each other.
    {SYS_sched_getaffinity, [](Call& c) { return c.put(c[2], uint64_t{1}), int64_t{8}; }},
    {SYS_getcpu, [](Call& c) { return c.put(c[0], 0u), c.put(c[1], 0u), int64_t{0}; }, false},
    {SYS_sched_setaffinity, always<0>},
    {SYS_sched_setscheduler, always<0>},
    {SYS_setpriority, always<0>},
    {SYS_getpriority, always<20>},
    {SYS_getgroups, always<0>},
    {SYS_mlock, always<0>},
    {SYS_munlock, always<0>},
    {SYS_mlockall, always<0>},
    // Programs must expect kernels without these.
    {SYS_io_uring_setup, [](Call& c) { return c.kernel.wanted_io_uring = true, int64_t{-ENOSYS}; }},
    {SYS_pkey_alloc, always<-ENOSPC>},  // as on a processor without protection keys
    {SYS_io_setup, always<-ENOSYS>},
    {SYS_clone3, always<-ENOSYS>},
    {SYS_rseq, always<-ENOSYS>},
    {SYS_pidfd_open, always<-ENOSYS>},
    {SYS_get_mempolicy, always<-ENOSYS>},
};

}  // namespace

std::span<const CallKind> process_calls() { return kProcessCalls; }

}  // namespace mneme::sim::guest
