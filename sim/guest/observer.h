// Follows the threads of a guest for a person (inspection/watcher.h). A run is the same with and without an observer.
//
// The functions may block in real time, and never suspend a fiber.
#pragma once

#include "core/base/time.h"
#include "sim/guest/host/tracee.h"

namespace mneme::sim::guest {

class Kernel;
struct Thread;

class Observer {
 public:
  virtual ~Observer() = default;

  // The thread is about to execute the instruction under a breakpoint (machine/traps.h). Any stall there is over.
  // Returns true if the observer has held the thread up; the thread's time limits then begin anew.
  virtual bool before_instruction(Thread& thread) = 0;
  // The thread is about to run until its next stop.
  virtual void before_resume(Kernel& kernel, Thread& thread) = 0;
  // The thread has reached a stop other than a breakpoint. Returns true if the thread would not have stopped without
  // the observer. Threads of an observed guest also stop at exit_group().
  virtual bool takes_stop(Kernel& kernel, Thread& thread, Stop stop) = 0;
  virtual void before_stall(Thread& thread, Duration time) = 0;
  // The thread is about to repeat the cycle in which it spins (host/spin.h), which no breakpoint may interrupt.
  virtual void before_lap(Thread& thread) = 0;
  virtual void after_exec(Thread& thread) = 0;
  virtual void after_end(Thread& thread) = 0;
};

}  // namespace mneme::sim::guest
