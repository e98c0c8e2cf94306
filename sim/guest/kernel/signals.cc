#include "sim/guest/kernel/signals.h"

#include <algorithm>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

SignalState& state_of(Thread& thread) {
  SignalState& state = thread.signals;
  const Process& process = *thread.process;
  if (state.events == process.signal_events &&
      ((state.own | state.shared) == 0 || state.time_slices == process.time_slices))
    return state;
  state = {.events = process.signal_events, .time_slices = process.time_slices};
  for (const siginfo_t& info : thread.tracee.queued_signals(false)) state.own |= bit_of(info.si_signo);
  for (const siginfo_t& info : thread.tracee.queued_signals(true)) state.shared |= bit_of(info.si_signo);
  if ((state.own | state.shared) != 0) state.blocked = thread.tracee.blocked_signals();
  return state;
}

uint64_t signal_set_in(const std::string& status, std::string_view name) {
  return std::strtoull(field_of_status(status, name).c_str(), nullptr, 16);
}

// Returns the signals that the process ignores; Linux queues even these for a traced thread. Process 1 ignores every
// signal for which it has no handler.
uint64_t ignored_by(const Process& process) {
  constexpr uint64_t kByDefault = bit_of(SIGCHLD) | bit_of(SIGURG) | bit_of(SIGWINCH) | bit_of(SIGCONT);
  const std::string status = status_of_task(process.id);
  return signal_set_in(status, "SigIgn") |
         ((process.id_in_guest == 1 ? ~uint64_t{0} : kByDefault) & ~signal_set_in(status, "SigCgt"));
}

// Fills in what the simulator could not send, and hides real time. Returns false if `info` is unchanged.
bool complete(Process& process, siginfo_t& info) {
  if (info.si_signo == SIGCHLD && info.si_code > 0) {
    info.si_utime = info.si_stime = 0;
  } else if (info.si_signo == SIGALRM && info.si_code == SI_USER && info.si_pid == 0) {
    info.si_code = SI_KERNEL;
    info.si_uid = 0;
  } else if (info.si_signo == SIGPIPE && info.si_code == SI_TKILL && info.si_pid == 0) {
    info.si_code = SI_USER;
    info.si_pid = process.id_in_guest;
  } else if (info.si_code == SI_TIMER && process.timers.contains(info.si_timerid)) {
    PosixTimer& timer = process.timers.at(info.si_timerid);
    info.si_overrun = timer.reported_overruns = static_cast<int>(std::min<uint64_t>(timer.overruns, INT32_MAX));
  } else {
    return false;
  }
  return true;
}

}  // namespace

void Signals::send(Process& process, int signal) {
  ::syscall(SYS_pidfd_send_signal, process.handle.get(), signal, nullptr, 0);
  kernel_.signal_sent(&process);
}

uint64_t Signals::pending(Thread& thread) {
  const SignalState& state = state_of(thread);
  return state.own | state.shared;
}

uint64_t Signals::held_back(Thread& thread) { return pending(thread) & state_of(thread).blocked; }

bool Signals::has_handler(const Process& process, int signal) {
  return (signal_set_in(status_of_task(process.id), "SigCgt") & bit_of(signal)) != 0;
}

bool Signals::interrupts(Thread& thread, std::optional<uint64_t> blocked) {
  if (thread.process->is_stopped) return true;  // Linux tells the parent only when all threads have stopped
  SignalState& state = state_of(thread);
  uint64_t shared = state.shared;
  if (shared != 0 && !thread.is_main())  // Linux prefers the main thread
    if (Thread* main = kernel_.find_thread(thread.process->id)) shared &= state_of(*main).blocked;
  const uint64_t open = (state.own | shared) & ~blocked.value_or(state.blocked);
  if (open == 0) return false;
  if (!state.ignored) state.ignored = ignored_by(*thread.process);
  return (open & ~*state.ignored) != 0;
}

std::optional<siginfo_t> Signals::take(Thread& thread, uint64_t wanted) {
  if ((pending(thread) & wanted) == 0) return {};
  struct Request {
    uint64_t wanted;
    timespec timeout;
    siginfo_t info;
  };
  const OnStack request(thread.tracee, Request{wanted, {}, {}});
  const uint64_t at = request.address();
  const int64_t signal = thread.tracee.execute(
      SYS_rt_sigtimedwait, {at, at + offsetof(Request, info), at + offsetof(Request, timeout), sizeof wanted});
  ++thread.process->time_slices;
  if (signal < 0) return {};
  siginfo_t info = request.get().info;
  complete(*thread.process, info);
  return info;
}

// Linux does not let a fault kill a traced process 1, which would repeat the instruction for ever. SIGKILL takes the
// fault's place.
void Signals::before_delivery(Thread& thread) {
  Process& process = *thread.process;
  siginfo_t info = thread.tracee.signal();
  if (complete(process, info)) thread.tracee.set_signal(info);
  if (process.id_in_guest != 1 || !is_fatal(process, info)) return;
  process.fatal_signal = info.si_signo;
  send(process, SIGKILL);
}

void Signals::stop(Thread& thread) {
  thread.process->is_stopped = true;
  thread.has_stopped = true;
  kernel_.signal_sent();  // SIGCHLD
}

// Linux queues SIGCONT for a traced thread even without a handler. A SIGSTOP that follows takes its place.
void Signals::wait_while_stopped(Thread& thread) {
  if (!thread.has_stopped) return;
  thread.has_stopped = false;
  Process& process = *thread.process;
  thread.is_waiting = true;
  kernel_.readiness.wait(
      {}, kNever, [&] { return !process.is_stopped || (pending(thread) & (bit_of(SIGCONT) | bit_of(SIGSTOP))) != 0; },
      &thread.is_asleep);
  kernel_.env.scheduler.throw_if_cancelled();
  process.is_stopped = false;
}

bool Signals::is_fatal(const Process& process, const siginfo_t& info) {
  constexpr uint64_t kStopping = bit_of(SIGSTOP) | bit_of(SIGTSTP) | bit_of(SIGTTIN) | bit_of(SIGTTOU);
  if (has_handler(process, info.si_signo)) return false;
  const bool is_fault = is_crash_signal(info.si_signo) && info.si_code > 0;
  return is_fault || ((ignored_by(process) | kStopping) & bit_of(info.si_signo)) == 0;
}

bool is_crash_signal(int signal) {
  return std::ranges::count(std::array{SIGSEGV, SIGABRT, SIGBUS, SIGILL, SIGFPE, SIGTRAP}, signal) > 0;
}

void Signals::update_files() {
  for (SignalFd& file : files) file.set_readable(file.reader && (pending(*file.reader) & file.mask) != 0);
}

void Signals::will_poll(Thread& thread, std::span<const pollfd> fds) {
  if (std::ranges::all_of(files, [&](const SignalFd& file) { return file.reader == &thread; })) return;
  for (const pollfd& polled : fds)
    if (struct stat status{}; ::fstat(polled.fd, &status) == 0)
      if (SignalFd* file = files.find(status)) file->reader = &thread;
  update_files();
}

void Signals::forget(const Thread& thread) {
  for (SignalFd& file : files) {
    if (file.reader != &thread) continue;
    file.reader = kernel_.find_thread(thread.process->id);
    if (!file.reader) file.reader = kernel_.find_thread_in_guest(file.creator);
    for (Thread& other : kernel_.threads())
      if (!file.reader && !other.tracee.ended() && other.process->parent.lock() == thread.process) file.reader = &other;
  }
}

}  // namespace mneme::sim::guest
