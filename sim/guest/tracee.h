// Controls the threads of stock programs with ptrace(2). Everything that depends on x86-64 registers is in here.
//
// A seccomp filter stops a thread at its system calls (sandbox.h). The simulator resumes one thread and blocks until
// that thread has stopped again, so at most one thread of the whole world runs:
//
//   while (tracee.resume() == Stop::kCall) {
//     if (tracee.number() == SYS_time) tracee.answer(1700000000);   // otherwise Linux executes the call
//   }
//
// Seccomp's user notification alone would not do: it cannot hold a new thread, see the result of a call, or answer a
// read of the cycle counter. No function here suspends a fiber. After a thread has ended, all of them do nothing.
#pragma once

#include <sys/types.h>
#include <sys/user.h>

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace mneme::sim::guest {

// Waits for the threads of all machines. A process has at most one Tracer, and no other children meanwhile.
class Tracer {
 public:
  static constexpr int kMostCpuSeconds = 10;    // between two calls of a thread; then its process is killed
  static constexpr int kMostRealSeconds = 120;  // the same, in case that Linux blocks a call

  Tracer();
  ~Tracer();
  Tracer(const Tracer&) = delete;

  // Blocks until the thread of this process stops or ends, and returns the status of waitpid().
  int wait(pid_t process, pid_t thread);
  // True if a thread has exceeded one of the two limits.
  bool overran() const;

 private:
  std::map<pid_t, int> early_;  // statuses that arrived while another thread was awaited
  timer_t watchdog_{};
};

using Arguments = std::array<uint64_t, 6>;

enum class Stop : uint8_t {
  kCall,          // before a system call
  kCycleCounter,  // before RDTSC or RDTSCP
  kNewThread,     // for these three, see Tracee::child()
  kNewProcess,
  kVfork,
  kExec,     // at the beginning of a new program
  kStopped,  // by SIGSTOP or a similar signal
  kEnded,
};

class Tracee {
 public:
  // The thread is stopped. Both ids are those that the simulator sees.
  Tracee(Tracer& tracer, pid_t process, pid_t thread) : tracer_(tracer), process_(process), thread_(thread) {}

  // Runs the thread until its next stop. Pending signals are delivered on the way.
  Stop resume();
  // Returns the id of the thread that this one has just made, when that has stopped before its first instruction.
  pid_t child();
  // Waits for the end of the thread if something has killed it, and returns whether the thread has ended.
  bool reap_if_killed();
  int exit_status() const { return status_; }  // of waitpid()
  pid_t id() const { return thread_; }
  bool ended() const { return ended_; }

  // --- At Stop::kCall
  long number() const { return static_cast<long>(registers_.orig_rax); }
  Arguments arguments() const;
  // Lets the thread make a call that does not block, and returns its result. answer() must follow.
  int64_t execute(long number, const Arguments& arguments);
  // Ends the thread's own call with this result, without executing it.
  void answer(int64_t result);
  // A result for answer() while a signal is pending: EINTR, or the call again if the handler has SA_RESTART.
  static constexpr int64_t kInterrupted = -512;

  void answer_cycle_counter(uint64_t cycles);
  // At Stop::kExec: replaces the vdso (vdso.h) and the 16 random bytes that Linux gives to a program. Returns the
  // address of the VdsoClocks; 0: Linux refuses the memory, so the program has no vdso. Nothing: the program has 32
  // bits.
  std::optional<uint64_t> prepare_program(std::string_view random);
  uint64_t stack() const { return registers_.rsp; }

  // Copy from and to the thread's memory. False: the address is bad.
  bool read(uint64_t address, void* into, size_t bytes) const;
  bool write(uint64_t address, const void* from, size_t bytes) const;

 private:
  bool step(int request, int signal = 0);  // false: the thread has ended
  bool answer_cpuid();
  int64_t execute_at_entry(long number, const Arguments& arguments);
  size_t cycle_counter_bytes() const;  // of the next instruction; 0: it is another one

  Tracer& tracer_;
  const pid_t process_;
  const pid_t thread_;
  user_regs_struct registers_{};  // at the last Stop
  int status_ = 0;                // of the last waitpid()
  bool executed_ = false;         // execute() was called, so the thread stands behind its call
  bool ended_ = false;
};

}  // namespace mneme::sim::guest
