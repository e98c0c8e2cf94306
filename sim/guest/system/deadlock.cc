#include "sim/guest/system/deadlock.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

using EndlessWaits = std::map<pid_t, const FutexWaiter*>;  // Keyed by Thread::id_in_guest.

bool is_live(const Thread& thread) { return !thread.tracee.ended() && !thread.process->program.empty(); }

// The futex waits without a deadline that only a thread of the same process can end.
EndlessWaits endless_waits(Kernel& kernel) {
  EndlessWaits waits;
  for (const FutexWaiter* waiter : kernel.futexes) {
    const Thread& thread = waiter->thread;
    if (waiter->woken || !thread.tracee.is_at_call() || thread.tracee.arguments()[3] != 0) continue;
    // pthread_join() waits on a shared futex whose value is the id of the other thread.
    const Thread* joined = waiter->shared ? kernel.find_thread_in_guest(static_cast<pid_t>(waiter->expected)) : nullptr;
    if (!waiter->shared || (joined && joined != &thread && joined->process == thread.process))
      waits[thread.id_in_guest] = waiter;
  }
  return waits;
}

// Returns the thread that holds the mutex, or 0 if the futex is not a pthread_mutex_t of glibc.
pid_t holder_of(const FutexWaiter& waiter) {
  constexpr uint32_t kContended = 2, kMaxKind = 0x3ff;
  struct {
    uint32_t lock, count;
    pid_t owner;
    uint32_t users, kind;
  } mutex{};
  if (waiter.expected != kContended || !waiter.thread.tracee.read(waiter.address, &mutex, sizeof mutex)) return 0;
  return mutex.lock == kContended && mutex.users > 0 && mutex.kind <= kMaxKind ? mutex.owner : 0;
}

std::optional<std::string> cycle_of_mutexes(Kernel& kernel, EndlessWaits waits) {
  while (!waits.empty()) {
    const Process& process = *waits.begin()->second->thread.process;
    std::vector<pid_t> path;
    pid_t next = waits.begin()->first;
    while (waits.contains(next) && waits.at(next)->thread.process.get() == &process) {
      path.push_back(next);
      next = holder_of(*waits.extract(next).mapped());
    }
    const std::span cycle(std::ranges::find(path, next), path.end());
    if (cycle.size() > 1)
      return fmt::format("the threads {} of {} each wait for a mutex that another holds", fmt::join(cycle, ", "),
                         process.program);
    // Some programs lock a mutex twice on purpose, and let another thread unlock it.
    if (cycle.size() == 1 && kernel.threads_of(process) == 1)
      return fmt::format("{} waits for a mutex that it holds itself", process.program);
  }
  return {};
}

bool has_timer(const Process& process) {
  return process.alarm.runs() ||
         std::ranges::any_of(process.timers, [](const auto& one) { return one.second.timer.runs(); });
}

std::optional<std::string> stuck_process(Kernel& kernel, const EndlessWaits& waits) {
  for (const auto& [id, waiter] : waits) {
    const std::shared_ptr<Process>& process = waiter->thread.process;
    if (!waiter->thread.is_main() || kernel.threads_of(*process) < 2 || has_timer(*process)) continue;
    const auto catches = [&](int signal) { return Signals::has_handler(*process, signal); };
    if (process->is_child && std::ranges::any_of(std::array{SIGTERM, SIGUSR1, SIGUSR2}, catches))
      continue;  // The process may be waiting for a signal from its parent.
    const auto may_wake_it = [&](const Thread& thread) {
      if (thread.tracee.ended()) return false;
      return thread.process == process ? !waits.contains(thread.id_in_guest) : thread.process->parent.lock() == process;
    };
    const auto has_signal = [&](Thread& thread) {
      return thread.process == process && is_live(thread) && kernel.signals.interrupts(thread);
    };
    if (std::ranges::none_of(kernel.threads(), may_wake_it) && std::ranges::none_of(kernel.threads(), has_signal))
      return fmt::format("all threads of {} wait for each other", process->program);
  }
  return {};
}

std::optional<std::string> full_pipe(Kernel& kernel, const EndlessWaits& waits) {
  constexpr WorldTime kLeastWait = 1000 * kMillisecond;  // a thread that has been woken would have run by then
  const WorldTime now = kernel.machine.world().now();
  if (kernel.machine.cpu().held_until() >= now) return {};
  const Thread* writer = nullptr;
  for (Thread& thread : kernel.threads()) {
    if (!is_live(thread)) continue;
    if (!thread.tracee.is_at_call() || thread.ran_at + kLeastWait > now || has_timer(*thread.process)) return {};
    const Call call(kernel, thread);
    if (waits.contains(thread.id_in_guest) || call.number == SYS_wait4 || call.number == SYS_waitid) continue;
    const bool writes = call.number == SYS_write || call.number == SYS_writev;
    if (!writes && call.number != SYS_read && call.number != SYS_readv) return {};
    const HostFd fd = call.fd(call.as_int(0));
    if (!read_link(fd.link()).starts_with("pipe:") || fd.ready(writes ? POLLOUT : POLLIN) != 0) return {};
    if (writes) writer = &thread;
  }
  if (!writer) return {};
  return fmt::format("{} waits for room in a pipe that nothing will read", writer->process->program);
}

}  // namespace

std::optional<std::string> find_deadlock(Kernel& kernel, bool may_idle) {
  if (kernel.machine.unwinding()) return {};
  const EndlessWaits waits = endless_waits(kernel);
  std::optional<std::string> found = cycle_of_mutexes(kernel, waits);
  if (!found && !may_idle) found = stuck_process(kernel, waits);
  if (!found) found = full_pipe(kernel, waits);
  if (!found) return {};
  return fmt::format("{}: {}", kernel.machine.name(), *found);
}

}  // namespace mneme::sim::guest
