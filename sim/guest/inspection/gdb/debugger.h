// Stops a run where gdb asks, for one process. The hooks correspond to those of sim/guest/observer.h.
//
// The simulator still decides which thread runs, so gdb can only choose where the run pauses:
//
// - A breakpoint is reported when its instruction is next, which is after any stall at that address.
// - A step of a thread ends when that thread has executed one instruction. Others may run until then. The thread
//   reaches its place through a helper trap, so signals and calls go as they would without the step.
// - To pass a breakpoint, gdb removes it and steps one thread, while it expects all others to stand still. If that
//   thread is waiting, the others would miss the breakpoint. So the debugger reports a signal that gdb passes on
//   silently. gdb then puts the breakpoint back and lets all threads run, as it does for a signal handler.
// - A thread that spins never gives way while it is stepped. Once its whole state repeats, it runs without stops until
//   the simulator has noticed the cycle (host/spin.h).
#pragma once

#include "sim/guest/inspection/gdb/stub.h"

namespace mneme::sim::guest::gdb {

class Debugger {
 public:
  // The process is about to begin the session's program. The kernel outlives this object.
  Debugger(GdbSession session, Kernel& kernel, std::shared_ptr<Process> process)
      : session_(std::move(session)), kernel_(kernel), process_(std::move(process)) {}

  bool has(const Thread& thread) const { return thread.process == process_; }

  bool before_instruction(Thread& thread);
  void before_resume(Thread& thread);
  bool takes_stop(Thread& thread, Stop stop);
  void before_stall(Thread& thread, Duration time);
  void before_lap();
  // In these two, `status` is a status of waitpid(). `why` may be empty.
  void before_failure(Thread& thread, int status);
  void end(int status, std::string_view why);
  // A thread other than the main one has ended.
  void forget(const Thread& thread);

  // These two are called between events.
  void poll();
  bool stop_anywhere(std::string_view why);  // Returns false if the process is ending, or gdb has detached.

 private:
  struct Visits {
    uint64_t count = 0;
    std::optional<uint64_t> memory = {};  // A hash of the memory at the last visit whose count was a power of two.
  };
  void stop(const Thread& thread, uint8_t signal, std::string_view details = "");
  bool may_stop(const Thread& thread) const { return only_thread_ == 0 || only_thread_ == thread.id_in_guest; }
  bool has_stepped(const Thread& thread) const { return stepped_ == thread.id_in_guest && step_from_; }
  const Thread* any_thread();
  bool stop_at_watchpoint(const Thread& thread);
  void note_thread(const Thread& thread);
  void end_time_slice();
  bool spins(const Thread& thread);

  const GdbSession session_;
  Kernel& kernel_;
  const std::shared_ptr<Process> process_;
  std::optional<Stub> stub_;  // Exists from the first stop until gdb detaches.
  bool has_detached_ = false;
  int stepped_ = 0;                         // The guest's id of the thread that gdb steps, or 0.
  std::optional<uint64_t> step_from_;       // The address of the step's instruction, once its execution has begun.
  int only_thread_ = 0;                     // See Request::only_thread.
  int ready_ = 0;                           // The thread that is stopped in before_instruction(), or 0.
  int last_run_thread_id_ = 0;              // The thread that ran last.
  bool is_spinning_ = false;                // True while the last thread spins, and so runs without stops.
  std::map<Tracee::Place, Visits> visits_;  // The places that the last thread has visited since its last system call.
};

}  // namespace mneme::sim::guest::gdb
