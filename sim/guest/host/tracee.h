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
#include <csignal>
#include <cstdint>
#include <expected>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/guest/host/tracer.h"

namespace mneme::sim::guest {

using Arguments = std::array<uint64_t, 6>;

enum class Stop : uint8_t {
  kCall,          // before a system call
  kCycleCounter,  // before RDTSC or RDTSCP
  kRandomNumber,  // before RDRAND or RDSEED; see host/random_instructions.h
  kNewThread,     // for these three, see Tracee::child()
  kNewProcess,
  kVfork,
  kExec,        // at the beginning of a new program
  kStopped,     // by SIGSTOP or a similar signal
  kSignal,      // before a signal is delivered
  kBreakpoint,  // of set_breakpoints()
  kStall,       // only from Kernel: at a breakpoint of schedule/code_stalls.h
  kBusy,        // anywhere in a long computation; depends on real time, so it must not influence the run
  kEnded,
};

class Tracee {
 public:
  // The thread is stopped. Both ids are those that the simulator sees. `process`: 0 for the first one of a sandbox.
  Tracee(Tracer& tracer, pid_t process, pid_t thread) : tracer_(tracer), process_(process), thread_(thread) {}

  // Runs the thread until its next stop.
  Stop resume();
  // After Stop::kBusy: executes one instruction, and returns the stop if the thread reaches one. Stop::kBusy: nothing
  // was executed, because the program would notice a single step here.
  std::optional<Stop> step_instruction();
  // At Stop::kSignal: false unless an INT3 has raised it. Drops the signal, and moves the thread back to that byte.
  bool undo_trap();
  struct Place {
    uint64_t address;  // of the next instruction
    uint64_t stack;
    uint64_t registers;  // a hash
    auto operator<=>(const Place&) const = default;
  };
  Place place() const;
  // Valid until the next exec, and not inherited. False: Linux refuses an address, or has no debug register left.
  bool set_breakpoints(std::span<const uint64_t> addresses) const;
  static constexpr size_t kMaxBreakpoints = 4;
  // Returns the id of the thread that this one has just made, when that has stopped before its first instruction.
  pid_t child();
  // Waits for the end of the thread if something has killed it, and returns whether the thread has ended.
  bool reap_if_killed();
  int exit_status() const { return status_; }  // of waitpid()
  pid_t id() const { return thread_; }
  bool ended() const { return ended_; }
  bool is_at_call() const { return !ended_ && stop_ == Stop::kCall && registers_.rip != 0; }

  // The signals that are pending for the thread itself, or for its process.
  std::vector<siginfo_t> queued_signals(bool of_process) const;
  uint64_t blocked_signals() const;
  void block_signals(uint64_t set) const;
  // At Stop::kSignal: what the handler will receive.
  siginfo_t signal() const;
  void set_signal(const siginfo_t& info) const;

  // --- At Stop::kCall
  long number() const { return static_cast<long>(registers_.orig_rax); }
  Arguments arguments() const;
  // Lets the thread make a call that does not block, and returns its result. answer() must follow.
  int64_t execute(long number, const Arguments& arguments);
  // For execve() outside of the main thread: returns the error, as execute() does. After a success, this thread and
  // `main` have ended, and the result is a thread with the id of the process, which stands at Stop::kExec.
  std::expected<Tracee, int64_t> replace(Tracee& main);
  // Ends the thread's own call with this result, without executing it.
  void answer(int64_t result);
  // A result for answer() while a signal is pending: EINTR, or the call again if the handler has SA_RESTART.
  static constexpr int64_t kInterrupted = -512;
  // True for that result and the like, which no program may see.
  static constexpr bool is_restart(int64_t result) { return result >= -516 && result <= kInterrupted; }

  void answer_cycle_counter(uint64_t cycles);
  void answer_random_number(uint64_t number);
  // Lets RDRAND or RDSEED stop threads. `address`: of its first byte behind the prefixes, in a private mapping.
  void trap_random_instruction(uint64_t address) const;
  // At Stop::kExec: replaces the vdso (vdso.h) and the 16 random bytes that Linux gives to a program. False: the
  // program has 32 bits.
  bool prepare_program(std::string_view random);
  const user_regs_struct& registers() const { return registers_; }  // at the last Stop
  uint64_t stack() const { return registers_.rsp; }

  // Copy from and to the thread's memory. False: the address is bad.
  bool read(uint64_t address, void* into, size_t bytes) const;
  bool write(uint64_t address, const void* from, size_t bytes) const;

 private:
  bool step(int request, int signal = 0);  // false: the thread has ended
  std::optional<Stop> examine_stop();      // nothing: the simulator need not know of it
  uint64_t map_vdso();
  bool answer_cpuid();
  int64_t execute_at_entry(long number, const Arguments& arguments);
  size_t cycle_counter_bytes() const;  // of the next instruction; 0: it is another one
  struct RandomInstruction {
    size_t bytes = 3;
    size_t target = 0;           // the number of the register
    uint64_t mask = UINT32_MAX;  // of the result
  };
  std::optional<RandomInstruction> trapped_random_instruction() const;  // nothing: the next one is another

  Tracer& tracer_;
  const pid_t process_;
  const pid_t thread_;
  user_regs_struct registers_{};  // at the last Stop
  int status_ = 0;                // of the last waitpid()
  bool executed_ = false;         // execute() was called, so the thread stands behind its call
  Stop stop_ = Stop::kCall;       // the last one
  bool ended_ = false;
};

// The name of a system call, such as "futex".
std::string name_of_call(long number);

// An argument for Tracee::execute() in the thread's memory. The destructor puts back what was there, because stacks may
// be as small as those of goroutines. No other thread may run meanwhile.
template <class T>
class OnStack {
 public:
  OnStack(const Tracee& tracee, const T& value) : tracee_(tracee), saved_(get()) {
    tracee_.write(address(), &value, sizeof value);
  }
  ~OnStack() { tracee_.write(address(), &saved_, sizeof saved_); }
  OnStack(const OnStack&) = delete;

  uint64_t address() const { return (tracee_.stack() - kRedZone - sizeof(T)) & ~uint64_t{15}; }
  T get() const {
    T value{};
    tracee_.read(address(), &value, sizeof value);
    return value;
  }

 private:
  static constexpr uint64_t kRedZone = 128;  // below the stack pointer, but in use
  const Tracee& tracee_;
  const T saved_;
};

}  // namespace mneme::sim::guest
