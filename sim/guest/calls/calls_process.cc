// System calls about processes and the machine.
#include <sched.h>
#include <sys/resource.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>

#include <cstring>

#include "sim/guest/kernel/call.h"
#include "sim/guest/kernel/system_files.h"

namespace mneme::sim::guest {

namespace {

int64_t clone_call(Call& c) { return c[0] & (CLONE_UNTRACED | CLONE_NEWUSER) ? c.unsupported() : kNative; }

int64_t exec_call(Call& c) { return c.thread.is_main() ? kNative : c.kernel.replace_main_thread(c.thread); }

// Linux reports the end of a main thread only after that of all others, so that thread waits for them here.
int64_t exit_thread(Call& c) {
  if (!c.thread.is_main()) return kNative;
  c.thread.tracee.block_signals(~uint64_t{0});
  c.kernel.readiness.wait({}, kNever, [&] { return c.kernel.threads_of(*c.thread.process) <= 1; }, &c.thread.is_asleep);
  return kNative;
}

int64_t wait_for_child(Call& c) {
  const bool with_info = c.number == SYS_waitid;
  const size_t options = with_info ? 3 : 2;
  const bool may_wait = (c[options] & WNOHANG) == 0;
  if (!may_wait && c[options + 1] == 0) return kNative;
  c.arguments[options] |= WNOHANG;
  c.put(std::exchange(c.arguments[options + 1], 0), rusage{});
  for (;;) {
    const int64_t result = c.execute();
    if (result != 0 || !may_wait || (with_info && c.get<siginfo_t>(c[2]).si_pid != 0) || c.bad_address()) return result;
    const uint64_t events = c.thread.process->signal_events;
    if (c.wait({}, kNever, [&] { return c.thread.process->signal_events != events; }) == Waited::kSignal)
      return Tracee::kInterrupted;
  }
}

// Which pages are resident depends on the host, so all count as resident.
int64_t resident_pages(Call& c) {
  if (const int64_t error = c.execute()) return error;
  const std::string resident((c[1] + PAGE_SIZE - 1) / PAGE_SIZE, 1);
  c.write(c[2], resident.data(), resident.size());
  return 0;
}

int64_t get_random(Call& c) {
  const std::string bytes = c.kernel.random_bytes(std::min<size_t>(c[1], kMaxCallBytes));
  c.write(c[0], bytes.data(), bytes.size());
  return std::ssize(bytes);
}

int64_t system_information(Call& c) {
  struct sysinfo about;
  std::memset(&about, 0, sizeof about);
  about.uptime = timespec_of(c.kernel.env.clock.now() - Instant()).tv_sec;
  about.totalram = kMemoryBytes;
  about.freeram = about.totalram / 2;
  about.procs = about.mem_unit = 1;
  return c.put(c[0], about), 0;
}

constexpr long kFchmodat2 = 452;  // of Linux 6.6

constexpr CallKind kProcessCalls[] = {
    {SYS_clone, clone_call},
    {SYS_execve, exec_call},
    {SYS_execveat, exec_call},
    {SYS_exit, exit_thread},
    {SYS_wait4, wait_for_child},
    {SYS_waitid, wait_for_child},
    {SYS_pidfd_open, always<kNative>},
    {SYS_mincore, resident_pages, false},
    {SYS_getrandom, get_random},
    {SYS_sysinfo, system_information},
    {SYS_sched_getaffinity,
     [](Call& c) { return c.put(c[2], (uint64_t{1} << c.kernel.command.processors) - 1), int64_t{8}; }},
    {SYS_getcpu, [](Call& c) { return c.put(c[0], 0u), c.put(c[1], 0u), int64_t{0}; }, false},
    {SYS_sched_setaffinity, always<0>},
    {SYS_sched_setscheduler, always<0>},
    {SYS_setpriority, always<0>},
    {SYS_getpriority, always<20>},
    {SYS_getgroups, always<0>},
    {SYS_mlock, always<0>},
    {SYS_munlock, always<0>},
    {SYS_mlock2, always<0>},
    {SYS_mlockall, always<0>},
    {SYS_munlockall, always<0>},
    {SYS_sched_setparam, always<0>},
    {SYS_ioprio_set, always<0>},
    {SYS_ioprio_get, always<0>},
    // Programs must expect kernels without these.
    {SYS_io_uring_setup, [](Call& c) { return c.kernel.wanted_io_uring = true, int64_t{-ENOSYS}; }},
    {SYS_pkey_alloc, always<-ENOSPC>},  // as on a processor without protection keys
    {SYS_io_setup, always<-ENOSYS>},
    {SYS_clone3, always<-ENOSYS>},
    {SYS_rseq, always<-ENOSYS>},
    {kFchmodat2, always<-ENOSYS>},
    {SYS_get_mempolicy, always<-ENOSYS>},
    {SYS_set_mempolicy, always<-ENOSYS>},
    {SYS_mbind, always<-ENOSYS>},
};

}  // namespace

std::span<const CallKind> process_calls() { return kProcessCalls; }

}  // namespace mneme::sim::guest
