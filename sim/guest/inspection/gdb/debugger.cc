#include "sim/guest/inspection/gdb/debugger.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <bit>

#include "sim/guest/host/spin.h"
#include "sim/guest/inspection/process_image.h"
#include "sim/guest/schedule/stall_plan.h"

namespace mneme::sim::guest::gdb {

namespace {

// Signals in gdb's numbering. Linux has no SIGPRIO, and gdb passes it on silently.
constexpr uint8_t kNoSignal = 0, kInterrupt = 2, kTrap = 5, kPriority = 44;

}  // namespace

void Debugger::stop(const Thread& thread, uint8_t signal, std::string_view details) {
  constexpr size_t kFewStalls = 32;
  if (!stub_) {
    stub_.emplace(session_, kernel_, thread, session_.begins_with_program && session_.programs > 0);
    const StallPlan* plan = kernel_.command.stalls;
    stub_->stops_at_stalls = plan && plan->is_written && plan->written.size() <= kFewStalls;
  }
  stub_->breakpoints.lift(false);
  is_spinning_ = false;
  Request next = stub_->report(thread, signal, details);
  while (next.kind == Request::Kind::kResume) {
    if (next.signal != kNoSignal && next.signal != kPriority && next.signal != signal) {
      session_.say("refused, because a signal would change the run; the prompt of `replay --at` can send one");
      next = stub_->report(thread, kNoSignal);
    } else if (const Thread* held = kernel_.find_thread_in_guest(next.thread);
               held && next.only_thread != 0 && next.thread != ready_ && next.signal != kPriority) {
      next = stub_->report(*held, kPriority);
    } else {
      break;
    }
  }
  stepped_ = next.thread;
  step_from_.reset();
  only_thread_ = next.only_thread;
  if (next.kind != Request::Kind::kDetach) return;
  stub_->breakpoints.clear();
  stub_->watchpoints.clear();
  for (const Thread& one : kernel_.threads())
    if (has(one)) stub_->watchpoints.apply(one);
  has_detached_ = true;
  stub_.reset();
}

void Debugger::end_time_slice() {
  is_spinning_ = false;
  visits_.clear();
}

void Debugger::note_thread(const Thread& thread) {
  if (last_run_thread_id_ == thread.id_in_guest) return;
  last_run_thread_id_ = thread.id_in_guest;
  end_time_slice();
}

// Reading all memory is slow, so this compares it only after 2, 4, 8, ... visits.
bool Debugger::spins(const Thread& thread) {
  constexpr size_t kMaxPlaces = 10'000;
  if (visits_.size() == kMaxPlaces) visits_.clear();
  Visits& visits = visits_[thread.tracee.place()];
  const bool compares = visits.memory && std::has_single_bit(visits.count);
  ++visits.count;
  if (visits.count < 2 || !(compares || std::has_single_bit(visits.count))) return false;
  const std::optional<uint64_t> before = std::exchange(visits.memory, hash_of_memory(thread.tracee));
  return compares && before == visits.memory;
}

bool Debugger::before_instruction(Thread& thread) {
  if (!stub_) return false;
  note_thread(thread);
  if (is_spinning_) return false;
  stub_->breakpoints.lift(false);
  stub_->breakpoints.set_helper({});
  const uint64_t address = thread.tracee.registers().rip;
  const bool is_breakpoint = stub_->breakpoints.contains(address) && may_stop(thread);
  const bool stops = is_breakpoint || has_stepped(thread);
  if (stops && spins(thread)) {
    session_.say("the thread spins until another one changes something");
    stub_->breakpoints.lift(true);
    is_spinning_ = true;
    return true;
  }
  if (stops) {
    ready_ = thread.id_in_guest;
    stop(thread, kTrap, is_breakpoint ? "swbreak:;" : "");
    ready_ = 0;
    if (!stub_) return true;
  }
  stub_->watchpoints.apply(thread);
  if (stepped_ != thread.id_in_guest) return stops;
  step_from_ = address;
  // The kernel executes a single instruction where there is a trap.
  if (can_step_at(thread, address)) stub_->breakpoints.set_helper(address);
  return stops;
}

void Debugger::before_resume(Thread& thread) {
  if (!stub_ && !has_detached_ && session_.begins_with_program) stop(thread, kTrap);
  if (!stub_) return;
  note_thread(thread);
  if (!stop_at_watchpoint(thread)) poll();
  if (!stub_ || is_spinning_) return;
  stub_->breakpoints.lift(false);
  stub_->watchpoints.apply(thread);
  if (stepped_ != thread.id_in_guest) return stub_->breakpoints.set_helper({});
  const uint64_t address = registers_of(thread).rip;
  stub_->breakpoints.set_helper(address == step_from_ && !can_step_at(thread, address) ? address + 1 : address);
}

// Returns true if the thread has hit a watchpoint.
bool Debugger::stop_at_watchpoint(const Thread& thread) {
  const std::optional<Watchpoints::Range> hit = stub_->watchpoints.take_hit(thread);
  if (hit && may_stop(thread) && !is_spinning_)
    stop(thread, kTrap, fmt::format("{}:{:x};", hit->sees_reads ? "awatch" : "watch", hit->address));
  return hit.has_value();
}

bool Debugger::takes_stop(Thread& thread, Stop reached) {
  if (!stub_ || reached == Stop::kBusy) return false;
  if (reached == Stop::kBreakpoint && stop_at_watchpoint(thread)) return true;
  end_time_slice();
  // Remove the helper trap, because it may lie in the vdso, which all processes share. But keep it for a new child,
  // which has inherited the trap and must learn of it.
  if (reached != Stop::kNewProcess) stub_->breakpoints.set_helper({});
  const bool is_gone = reached == Stop::kEnded || reached == Stop::kExec;
  if (!is_gone && has_stepped(thread) && thread.tracee.registers().rip != step_from_) stop(thread, kTrap);
  return false;
}

void Debugger::before_stall(Thread& thread, Duration time) {
  if (!stub_) return;
  stub_->breakpoints.set_helper({});
  end_time_slice();
  if (has_stepped(thread)) stop(thread, kTrap);
  if (!stub_ || !stub_->stops_at_stalls || !may_stop(thread) || time == 0ns) return;
  session_.say(fmt::format("a thread is stalled {} for {}, so others can overtake it",
                           thread.tracee.registers().rip == 0 ? "at its start" : "here",
                           time < 1ms ? fmt::format("{} us", time / 1us) : fmt::format("{} ms", time / 1ms)));
  stop(thread, kNoSignal);
}

void Debugger::before_lap() {
  if (stub_) stub_->breakpoints.lift(true);
  end_time_slice();
}

void Debugger::before_failure(Thread& thread, int status) {
  if (has_detached_) return;
  if (WIFSIGNALED(status)) return stop(thread, gdb_signal(WTERMSIG(status)));
  session_.say(fmt::format("the process is about to exit with code {}", WEXITSTATUS(status)));
  stop(thread, kNoSignal);
}

void Debugger::end(int status, std::string_view why) {
  if (!why.empty() && stub_) session_.say(why);
  if (stub_) stub_->report_end(status);
}

void Debugger::forget(const Thread& thread) {
  if (stub_) stub_->watchpoints.forget(thread);
  if (stepped_ == thread.id_in_guest) stepped_ = 0;
  if (only_thread_ == thread.id_in_guest) only_thread_ = 0;
}

// Returns null if the process is ending.
const Thread* Debugger::any_thread() {
  for (const int id : {only_thread_, last_run_thread_id_, process_->id_in_guest})
    if (const Thread* thread = kernel_.find_thread_in_guest(id); thread && has(*thread)) return thread;
  return nullptr;
}

void Debugger::poll() {
  if (!stub_ || !stub_->is_interrupted()) return;
  if (const Thread* thread = any_thread()) stop(*thread, kInterrupt);
}

bool Debugger::stop_anywhere(std::string_view why) {
  const Thread* thread = any_thread();
  if (!thread || has_detached_) return false;
  session_.say(why);
  stop(*thread, kNoSignal);
  return true;
}

}  // namespace mneme::sim::guest::gdb
