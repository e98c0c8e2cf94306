#include "sim/guest/kernel/call.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/socket.h>

#include <algorithm>
#include <climits>

namespace mneme::sim::guest {

std::string Call::text(uint64_t address) {
  constexpr size_t kPiece = 256;  // divides a page, so no read goes into a page that the text does not reach
  std::string all;
  while (all.size() < PATH_MAX && !all.contains('\0')) {
    const size_t at = all.size();
    all.resize(at + kPiece - (address + at) % kPiece);
    read(address + at, &all[at], all.size() - at);
  }
  return all.c_str();
}

HostFd Call::fd(int64_t guests) const {
  return HostFd(::syscall(SYS_pidfd_getfd, thread.process->handle.get(), static_cast<int>(guests), 0));
}

Waited Call::wait(std::span<pollfd> fds, Instant deadline, const std::function<bool()>& done, uint64_t mask) {
  const std::optional<uint64_t> blocked = mask == 0 ? std::nullopt : std::optional(get<uint64_t>(mask));
  // A pending signal that the mask unblocks ends the wait, even if it is then ignored.
  const bool unblocks = blocked && (Signals::held_back(thread) & ~*blocked) != 0;
  auto has_signal = [&] { return unblocks || kernel.signals.interrupts(thread, blocked); };
  thread.is_waiting = true;
  const Instant began = kernel.env.clock.now();
  if (deadline > began) kernel.staller.will_wait(thread);
  const bool over =
      kernel.readiness.wait(fds, deadline, [&] { return (done && done()) || has_signal(); }, &thread.is_asleep);
  kernel.env.scheduler.throw_if_cancelled();
  if (kernel.env.clock.now() > began) thread.calls_in_a_row = 0;
  if (!over) return Waited::kTimeout;
  return (done && done()) || std::ranges::any_of(fds, &pollfd::revents) ? Waited::kReady : Waited::kSignal;
}

Waited Call::wait_until(ClockKind clock, Duration time, const std::function<bool()>& done) {
  if (clock == ClockKind::kMonotonic) return wait({}, Instant() + time, done);
  GuestTimer timer(kernel.clocks);
  timer.expired = [this](uint64_t) { kernel.readiness.look(); };
  timer.set(clock, time);
  const Waited waited = wait({}, kNever, [&] { return !timer.runs() || (done && done()); });
  return waited == Waited::kReady && !(done && done()) ? Waited::kTimeout : waited;
}

Instant Call::after(Duration timeout) const {
  return timeout == 0ns ? kernel.env.clock.now() : Instant() + kernel.clocks.now(ClockKind::kMonotonic) + timeout;
}

// sigsuspend() returns at once, and the handler runs under its mask.
int64_t Call::interrupted(uint64_t mask) {
  return mask == 0 ? -EINTR : thread.tracee.execute(SYS_rt_sigsuspend, {mask, 8});
}

int64_t Call::wait_for(const HostFd& fd, short events, bool may_wait) {
  if (fd.ready(events) != 0) return 0;
  if (!may_wait || (fd.flags() & O_NONBLOCK)) return -EAGAIN;
  const Instant deadline = socket_deadline(fd.socket_option<timeval>(events == POLLIN ? SO_RCVTIMEO : SO_SNDTIMEO));
  pollfd one{fd.get(), events, 0};
  return result_of_wait(wait({&one, 1}, deadline), deadline);
}

Instant Call::socket_deadline(timeval timeout) {
  if (!socket_deadline_)
    socket_deadline_ = timeout.tv_sec == 0 && timeout.tv_usec == 0 ? kNever : after(duration_of(timeout));
  return *socket_deadline_;
}

int64_t result_of_wait(Waited waited, Instant deadline) {
  if (waited == Waited::kSignal) return deadline == kNever ? Tracee::kInterrupted : -EINTR;
  return waited == Waited::kReady ? 0 : -EAGAIN;
}

int64_t Call::unsupported() {
  kernel.give_up(
      thread, fmt::format("calls {}({:#x}), which is not supported", name_of_call(number), fmt::join(arguments, ", ")));
  return -ENOSYS;
}

int64_t Call::unknown(std::string_view variant) {
  constexpr size_t kMaxRemarks = 100;
  if (kernel.command.strict) return unsupported();
  const std::string remark = fmt::format("{} calls {}{}, which is not simulated and fails with ENOSYS",
                                         thread.process->program, name_of_call(number), variant);
  RunTrace& trace = kernel.machine.world().trace();
  if (trace.remarks().size() < kMaxRemarks && !trace.remarks().contains(remark)) {
    trace.record(kernel.machine.actor(), "call", remark);
    trace.remark(remark);
  }
  return -ENOSYS;
}

Duration duration_of(timespec time) {
  constexpr time_t kCentury = time_t{100} * 365 * 86'400;
  return std::chrono::seconds(std::clamp<time_t>(time.tv_sec, 0, kCentury)) +
         Duration(std::clamp<long>(time.tv_nsec, 0, kCentury));
}

timespec timespec_of(Duration duration) {
  const int64_t ns = std::max<int64_t>(duration.count(), 0);
  return {ns / 1'000'000'000, ns % 1'000'000'000};
}

Instant deadline_at(Call& call, uint64_t address) {
  return address == 0 ? kNever : call.after(duration_of(call.get<timespec>(address)));
}

const CallKind* find_call(long number) {
  static const auto kByNumber = [] {
    std::array<const CallKind*, 512> all{};
    for (const std::span<const CallKind> family :
         {process_calls(), user_calls(), sdk_calls(), time_calls(), timer_calls(), signal_calls(), futex_calls(),
          io_calls(), polling_calls(), file_calls(), socket_calls()})
      for (const CallKind& kind : family) CHECK(!std::exchange(all.at(static_cast<size_t>(kind.number)), &kind));
    return all;
  }();
  return number >= 0 && number < std::ssize(kByNumber) ? kByNumber[static_cast<size_t>(number)] : nullptr;
}

std::vector<long> unstopped_calls(const Command& command) {
  static constexpr long kCalls[] = {
      // Memory.
      SYS_brk, SYS_munmap, SYS_mprotect, SYS_mremap, SYS_madvise, SYS_membarrier, SYS_shmget, SYS_shmat, SYS_shmdt,
      SYS_shmctl, SYS_memfd_create, SYS_semget, SYS_semctl,
      // The process itself.
      SYS_getpid, SYS_getppid, SYS_gettid, SYS_capget, SYS_capset, SYS_getpgrp, SYS_getpgid, SYS_setpgid, SYS_getsid,
      SYS_setsid, SYS_prctl, SYS_arch_prctl, SYS_set_tid_address, SYS_set_robust_list, SYS_getrlimit, SYS_setrlimit,
      SYS_prlimit64, SYS_uname, SYS_umask, SYS_sched_getparam, SYS_sched_getscheduler, SYS_sched_get_priority_min,
      SYS_sched_get_priority_max, SYS_fork, SYS_vfork, SYS_exit_group,
      // Signal handlers.
      SYS_rt_sigaction, SYS_rt_sigprocmask, SYS_rt_sigreturn, SYS_rt_sigpending, SYS_sigaltstack,
      // Descriptors.
      SYS_close, SYS_close_range, SYS_dup, SYS_dup2, SYS_dup3, SYS_pipe, SYS_pipe2, SYS_socketpair, SYS_eventfd,
      SYS_eventfd2, SYS_epoll_create, SYS_epoll_create1, SYS_inotify_init, SYS_inotify_init1, SYS_inotify_add_watch,
      SYS_inotify_rm_watch,
      // Reading files.
      SYS_lseek, SYS_getcwd, SYS_chdir, SYS_fchdir, SYS_fadvise64, SYS_readahead};
  std::vector<long> calls(std::begin(kCalls), std::end(kCalls));
  if (!command.workplace) calls.push_back(SYS_getdents64);
  for (const CallKind& kind : user_calls())
    if (!command.container) calls.push_back(kind.number);
  return calls;
}

}  // namespace mneme::sim::guest
