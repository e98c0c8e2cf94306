// Waits for the threads of all guests, and watches the real time that they take.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>

namespace mneme::sim::guest {

// A process has at most one Tracer, and no other children meanwhile.
class Tracer {
 public:
  static constexpr int kMaxCpuSeconds = 10;    // of a thread's turn; then its process is killed
  static constexpr int kMaxRealSeconds = 120;  // the same, in case that Linux blocks a call

  Tracer();
  ~Tracer();
  Tracer(const Tracer&) = delete;

  // Call before a thread runs, unless it has only been interrupted.
  void begin_turn();
  // Blocks until the thread of this process stops or ends, and returns the status of waitpid(). A thread that is
  // `interruptible` and computes for long gets PTRACE_INTERRUPT, each time that its turn has doubled in length.
  int wait(pid_t process, pid_t thread, bool interruptible);
  // The same for a thread that executes no program, but may wait for the end of others.
  int wait_among_all(pid_t thread);
  // The same for a call of execve() outside of the main thread. Returns the id that has the status: that of the process
  // if the call has succeeded.
  std::pair<pid_t, int> wait_for_exec(pid_t process, pid_t thread);
  // The CPU time of this turn at its last interruption; 0: there was none.
  int64_t busy_ms() const;
  // True if a thread has exceeded one of the two limits since the last call.
  bool take_overrun();

 private:
  std::map<pid_t, int> early_;  // statuses that arrived while another thread was awaited
  timer_t watchdog_{};
  uint64_t turns_ = 0;
};

}  // namespace mneme::sim::guest
