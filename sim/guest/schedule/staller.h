// Holds up the threads of one guest, as the scheduler of a busy machine does.
//
// Computing takes no virtual time, so without stalls each thread would run until it waits. A stall lets all others
// overtake the thread, and time pass. Stalls of drawn lengths thus give threads drawn priorities, which change at a few
// points as in PCT (sim/world/schedule.h), and long ones starve a thread as the chaos mode of rr does. They are all
// that a schedule consists of, so a case can list them, and shrinking can leave them out one by one.
//
// A thread can be stalled at its start, before and after a system call, at some reads of a clock, and at breakpoints
// (code_stalls.h). The first visits of a place are the likeliest. Long stalls are rationed for each thread.
#pragma once

#include <map>
#include <memory>

#include "sim/guest/machine/process.h"
#include "sim/guest/schedule/stall_context.h"

namespace mneme::sim {
struct Stall;
struct ThreadMoment;
}  // namespace mneme::sim

namespace mneme::sim::guest {

class CodeStalls;
class Narrator;
class StallPlan;

class Staller {
 public:
  explicit Staller(const StallContext& guest);
  ~Staller();

  // `parent`: null for the first thread of a command.
  void add(const Thread& thread, const Thread* parent);
  void begin_program(const Thread& thread);
  void end(Thread& thread);
  void share_memory(const Thread& thread);
  void map_code(const Thread& thread, uint64_t begin, uint64_t end);
  void begin_time_slice(const Thread& thread);
  void end_time_slice(const Thread& thread);
  void will_wait(Thread& thread);

  // These may suspend.
  void start(Thread& thread);
  void before_call(Thread& thread);
  void after_call(Thread& thread);
  // Call when the thread is at a breakpoint. Returns true if a stall is due; stall_at_breakpoint() must then follow.
  bool hit(const Thread& thread);
  void stall_at_breakpoint(Thread& thread);

 private:
  struct State;
  State& state_of(const Thread& thread) { return *threads_.at(thread.number); }
  CodeStalls& code_of(const Thread& thread);
  ThreadMoment moment_of(const State& state, bool is_after) const;
  uint64_t draw(const State& state, uint64_t what) const;
  bool matters(const Thread& thread);
  Duration ration(State& state, uint64_t drawn, Duration wanted = {});
  void pass(Thread& thread, bool is_after);
  void strike(Thread& thread, const Stall& stall);

  const StallContext guest_;
  StallPlan* const plan_;                               // Null if there are no stalls.
  std::map<uint32_t, std::unique_ptr<State>> threads_;  // Keyed by Thread::number.
  std::map<pid_t, std::unique_ptr<CodeStalls>> code_;   // Keyed by process id in the guest.
  std::unique_ptr<Narrator> narrator_;                  // only if a few written stalls are traced
};

}  // namespace mneme::sim::guest
