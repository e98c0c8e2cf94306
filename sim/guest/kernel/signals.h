// Knows which signals are pending for the threads of one machine.
//
// Linux queues and delivers the signals. But a thread that waits in the simulator is stopped, so the simulator must
// notice a signal and end the wait. Asking Linux costs several system calls, so the answer is kept until a signal may
// have been sent to the process, or taken by one of its threads.
#pragma once

#include <csignal>
#include <optional>
#include <span>

#include "sim/guest/kernel/event_files.h"
#include "sim/guest/machine/signal_state.h"

namespace mneme::sim::guest {

class Kernel;
struct Process;

class Signals {
 public:
  explicit Signals(Kernel& kernel) : kernel_(kernel) {}

  void send(Process& process, int signal);
  static uint64_t pending(Thread& thread);
  static uint64_t held_back(Thread& thread);  // pending and blocked
  static bool has_handler(const Process& process, int signal);
  // True if the process dies when this signal is delivered.
  static bool is_fatal(const Process& process, const siginfo_t& info);
  // True if a signal ends the thread's wait. `blocked` is the signal mask during that wait; by default, the thread's
  // own.
  bool interrupts(Thread& thread, std::optional<uint64_t> blocked = {});
  // Takes one of these signals from the queues of a thread that is stopped at a call. Returns nullopt if none is
  // pending.
  static std::optional<siginfo_t> take(Thread& thread, uint64_t wanted);
  // Call when the thread stands at Stop::kSignal.
  void before_delivery(Thread& thread);

  // Call when the thread stands at Stop::kStopped.
  void stop(Thread& thread);
  // If stop() was called for the thread, suspends until SIGCONT.
  void wait_while_stopped(Thread& thread);

  // Makes those signalfds readable for which a signal is pending. Cheap if nothing has changed.
  void update_files();
  // The thread is about to poll these descriptors, which may be signalfds of another thread.
  void will_poll(Thread& thread, std::span<const pollfd> fds);
  // Passes the signalfds of a thread that has ended on to its process, their creator, or else a child.
  void forget(const Thread& thread);

  EventFiles<SignalFd> files;

 private:
  Kernel& kernel_;
};

// True for signals such as SIGSEGV and SIGABRT.
bool is_crash_signal(int signal);

}  // namespace mneme::sim::guest
