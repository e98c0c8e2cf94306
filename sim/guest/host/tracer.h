// Waits for the threads of all guests, and watches the real time that they take.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>

namespace mneme::sim::guest {

// A process has at most one Tracer, and no other children meanwhile.
class Tracer {
 public:
  // The CPU time limit for one time slice of a thread; beyond it, the process is killed.
  static constexpr int kMaxCpuSeconds = 10;
  static constexpr int kMaxRealSeconds = 120;  // The same in real time, in case Linux blocks a call.

  Tracer();
  ~Tracer();
  Tracer(const Tracer&) = delete;

  // Call before a thread runs, unless it has only been interrupted.
  void begin_time_slice();
  // Blocks until the thread of this process stops or ends, and returns the status of waitpid(). A thread that is
  // `interruptible` and computes for long gets PTRACE_INTERRUPT each time its time slice has doubled in length.
  int wait(pid_t process, pid_t thread, bool interruptible);
  // The same for a thread that executes no program, but may wait for the end of others.
  int wait_among_all(pid_t thread);
  // The same for a call of execve() outside the main thread. Also returns the id that has the status, which is the
  // process's id if the call has succeeded.
  std::pair<pid_t, int> wait_for_exec(pid_t process, pid_t thread);
  // Returns the CPU time of this time slice at its last interruption, or 0 if there was none.
  int64_t busy_ms() const;
  // True if a thread has exceeded one of the two limits since the last call.
  bool take_overrun();

 private:
  std::map<pid_t, int> early_;  // statuses that arrived while another thread was awaited
  timer_t watchdog_{};
  uint64_t time_slices_ = 0;
};

}  // namespace mneme::sim::guest
