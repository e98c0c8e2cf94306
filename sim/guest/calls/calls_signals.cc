// System calls that send signals, or wait for them.
#include <sys/signalfd.h>

#include "sim/guest/kernel/call.h"

namespace mneme::sim::guest {

namespace {

// The receiver is stopped, so it handles the signal when the simulator next answers one of its calls.
int64_t send_signal(Call& c) {
  const int signal = c.as_int(c.number == SYS_tgkill || c.number == SYS_rt_tgsigqueueinfo ? 2 : 1);
  if (signal == 0) return kNative;
  const Thread* receiver =
      signal == SIGKILL || c.number == SYS_pidfd_send_signal ? nullptr : c.kernel.find_thread_in_guest(c.as_int(0));
  const int64_t result = c.execute();
  c.kernel.signal_sent(receiver ? receiver->process.get() : nullptr);
  return result;
}

int64_t wait_for_handler(Call& c) {
  const uint64_t mask = c.number == SYS_pause ? 0 : c[0];
  c.wait({}, kNever, {}, mask);
  return c.interrupted(mask);
}

Waited wait_for_signals(Call& c, const uint64_t& wanted, Instant deadline) {
  return c.wait({}, deadline, [&] { return (Signals::pending(c.thread) & wanted) != 0; });
}

int64_t take_signal(Call& c) {
  const auto wanted = c.get<uint64_t>(c[0]);
  if (c[3] != sizeof wanted || (c[2] != 0 && !is_valid(c.get<timespec>(c[2]))) || c.bad_address()) return -EINVAL;
  if (wait_for_signals(c, wanted, deadline_at(c, c[2])) == Waited::kSignal) return -EINTR;
  const std::optional<siginfo_t> info = Signals::take(c.thread, wanted);
  if (!info) return -EAGAIN;
  c.put(c[1], *info);
  return info->si_signo;
}

int64_t make_signalfd(Call& c) {
  const uint64_t flags = c.number == SYS_signalfd4 ? static_cast<uint32_t>(c[3]) : 0;
  const auto mask = c.get<uint64_t>(c[1]);
  if (c[2] != sizeof mask || (flags & ~uint64_t{SFD_NONBLOCK | SFD_CLOEXEC}) || c.bad_address()) return -EINVAL;
  const bool is_new = c.as_int(0) == -1;
  const HostFd given = c.fd(c.as_int(0));
  SignalFd* file = is_new ? &c.kernel.signals.files.add() : c.kernel.signals.files.find(given.status());
  if (!file) return given ? -EINVAL : -EBADF;
  if (is_new) file->creator = c.thread.process->id_in_guest;
  file->mask = mask;
  file->reader = &c.thread;
  return is_new ? file->open(c, flags) : c.as_int(0);
}

signalfd_siginfo record_of(const siginfo_t& info) {
  signalfd_siginfo record{.ssi_signo = static_cast<uint32_t>(info.si_signo), .ssi_code = info.si_code};
  if (info.si_code == SI_TIMER) {
    record.ssi_tid = static_cast<uint32_t>(info.si_timerid);
    record.ssi_overrun = static_cast<uint32_t>(info.si_overrun);
  } else {
    record.ssi_pid = static_cast<uint32_t>(info.si_pid);
    record.ssi_uid = info.si_uid;
  }
  if (info.si_code < 0) {
    record.ssi_int = info.si_int;
    record.ssi_ptr = reinterpret_cast<uint64_t>(info.si_ptr);
  } else if (info.si_signo == SIGCHLD) {
    record.ssi_status = info.si_status;
  }
  return record;
}

constexpr CallKind kSignalCalls[] = {
    {SYS_kill, send_signal},
    {SYS_tkill, send_signal},
    {SYS_tgkill, send_signal},
    {SYS_rt_sigqueueinfo, send_signal},
    {SYS_rt_tgsigqueueinfo, send_signal},
    {SYS_pidfd_send_signal, send_signal},
    {SYS_pause, wait_for_handler},
    {SYS_rt_sigsuspend, wait_for_handler},
    {SYS_rt_sigtimedwait, take_signal},
    {SYS_signalfd, make_signalfd},
    {SYS_signalfd4, make_signalfd},
};

}  // namespace

std::span<const CallKind> signal_calls() { return kSignalCalls; }

int64_t read_signalfd(Call& call, const HostFd& fd, SignalFd& file) {
  if (call.number != SYS_read || call[2] < sizeof(signalfd_siginfo)) return -EINVAL;
  file.reader = &call.thread;
  if (!(fd.flags() & O_NONBLOCK) && wait_for_signals(call, file.mask, kNever) == Waited::kSignal)
    return Tracee::kInterrupted;
  uint64_t filled = 0;
  for (; filled + sizeof(signalfd_siginfo) <= call[2]; filled += sizeof(signalfd_siginfo)) {
    const std::optional<siginfo_t> info = Signals::take(call.thread, file.mask);
    if (!info) break;
    call.put(call[1] + filled, record_of(*info));
  }
  return filled > 0 ? static_cast<int64_t>(filled) : -EAGAIN;
}

}  // namespace mneme::sim::guest
