#include "sim/guest/schedule/staller.h"

#include <fmt/format.h>
#include <sys/syscall.h>

#include <algorithm>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "sim/guest/observer.h"
#include "sim/guest/schedule/code_stalls.h"
#include "sim/guest/schedule/narrator.h"
#include "sim/guest/schedule/stall_plan.h"

namespace mneme::sim::guest {

namespace {

constexpr long kStart = -1;            // Stands in for a system call number at a thread's start.
constexpr uint64_t kLeastVisits = 64;  // After this many visits of a place, the chance of a stall stops falling.
constexpr uint64_t kMaxPpm = 600'000;  // if all threads stalled, their order would often stay the same
constexpr size_t kMaxToldStalls = 32;
constexpr Duration kShortStall = 1ms;
constexpr Duration kUnrationed = 16us;
// A thread may be stalled for twice the longest stall at once. It earns further time by waiting, by calls, by hits of
// breakpoints, and by making threads.
constexpr int64_t kWaitedPerStalled = 4;
constexpr Duration kEarnedByCall = 50us;

bool reads_clock(long call) { return call == SYS_clock_gettime || call == SYS_gettimeofday || call == SYS_time; }

bool reads_wall_clock(const Tracee& tracee) {
  return reads_clock(tracee.number()) &&
         (tracee.number() != SYS_clock_gettime ||
          kind_of_clock(static_cast<clockid_t>(tracee.arguments()[0])) == ClockKind::kWall);
}

// All orders of magnitude are equally likely.
Duration between(Duration low, Duration high, uint64_t drawn) {
  const auto us = [](Duration time) { return static_cast<uint64_t>(std::max(time / 1us, int64_t{1})); };
  return std::chrono::microseconds(Fate(drawn).magnitude(us(low), std::max(us(low), us(high)), Choice::kCore));
}

}  // namespace

struct Staller::State {
  std::string name;  // The name as ThreadMoment has it.
  uint64_t hash = 0;
  uint32_t children = 0;
  uint64_t first_stack = 0;
  long call = kStart;                   // The system call of the thread's last moment.
  std::map<long, uint64_t> calls = {};  // The count of each system call so far.
  // The count of visits of each place, which is a call at one depth of the stack.
  std::map<uint64_t, uint64_t> visits = {};
  bool has_run = false;     // True if the thread has run since its last moment.
  bool has_waited = false;  // True if the thread has waited in `call`.
  uint64_t round = 0;       // CodeStalls::round() at the last moment.
  Duration credit = {};
  Instant credited = {};
  uint64_t stopped_reads = 0;     // The clock reads that have stopped the thread so far.
  int64_t free_reads = 0;         // The clock reads until the next one that stops the thread.
  std::optional<Stall> due = {};  // The stall that is due at a breakpoint.
};

Staller::Staller(const StallContext& guest) : guest_(guest), plan_(guest.command.stalls) {
  if (plan_ && !plan_->written.empty() && plan_->written.size() <= kMaxToldStalls &&
      guest.machine.world().trace().recording())
    narrator_ = std::make_unique<Narrator>(guest);
}

Staller::~Staller() = default;

uint64_t Staller::draw(const State& state, uint64_t what) const {
  return guest_.machine.world().fate().draw(Choice::kScheduleRank, state.hash, what, guest_.machine.actor());
}

ThreadMoment Staller::moment_of(const State& state, bool is_after) const {
  return {guest_.machine.name(), state.name, is_after, state.call == kStart ? "start" : name_of_call(state.call),
          state.call == kStart ? 1 : state.calls.at(state.call)};
}

CodeStalls& Staller::code_of(const Thread& thread) {
  std::unique_ptr<CodeStalls>& code = code_[thread.process->id_in_guest];
  if (!code)
    code = std::make_unique<CodeStalls>(*thread.process->traps, guest_.root, draw(state_of(thread), 0),
                                        plan_->is_written ? 0 : plan_->code_percent);
  return *code;
}

void Staller::add(const Thread& thread, const Thread* parent) {
  if (!plan_) return;
  CHECK(!threads_.contains(thread.number));
  const std::string name = parent ? fmt::format("{}.{}", state_of(*parent).name, ++state_of(*parent).children)
                                  : plan_->name_command(guest_.machine.actor());
  threads_[thread.number] = std::make_unique<State>(State{.name = name,
                                                          .hash = xxh3(name),
                                                          .credit = 2 * plan_->longest,
                                                          .credited = guest_.env.clock.now(),
                                                          .free_reads = plan_->ppm == 0 ? INT64_MAX : 0});
  if (parent && parent->process == thread.process) share_memory(*parent);
  if (parent) state_of(*parent).credit += plan_->longest;
  if (parent && narrator_ && plan_->written.contains(moment_of(state_of(thread), true)))
    narrator_->made(thread, *parent);
}

void Staller::begin_program(const Thread& thread) {
  if (!plan_) return;
  code_.erase(thread.process->id_in_guest);
  state_of(thread).first_stack = 0;
}

void Staller::end(Thread& thread) {
  if (!plan_) return;
  if (narrator_) narrator_->ends(thread);
  if (thread.is_main()) code_.erase(thread.process->id_in_guest);
  State& state = state_of(thread);
  state.calls.clear();
  state.visits.clear();
  state.call = kStart;
}

void Staller::share_memory(const Thread& thread) {
  if (plan_) code_of(thread).share_memory();
}

void Staller::map_code(const Thread& thread, uint64_t begin, uint64_t end) {
  thread.process->traps->forget(begin, end);
  if (plan_) code_of(thread).code_was_mapped(begin, end);
}

void Staller::begin_time_slice(const Thread& thread) {
  if (!plan_ || thread.tracee.ended()) return;
  State& state = state_of(thread);
  guest_.clocks.free_reads() = state.free_reads;
  // Linux executes clone() in this time slice, and the thread stops again before its next instruction.
  const bool will_stop = state.call == SYS_clone && thread.tracee.is_at_call();
  if (will_stop || state.has_run) return;
  state.has_run = true;
  if (thread.process->holds_parent) return;
  CodeStalls& code = code_of(thread);
  code.lay_drawn(thread);
  state.round = code.round();
  if (plan_->written.empty()) return;
  for (auto [at, end] = plan_->written.equal_range(moment_of(state, true)); at != end; ++at)
    if (!at->second.file.empty()) code.lay_written(thread, at->second);
  for (auto [at, end] = plan_->written.equal_range(moment_of_any_thread(guest_.machine.name())); at != end; ++at)
    if (!at->second.file.empty()) code.lay_written(thread, at->second);
}

void Staller::end_time_slice(const Thread& thread) {
  if (plan_) state_of(thread).free_reads = guest_.clocks.free_reads();
  if (narrator_) narrator_->has_run(thread);
}

void Staller::will_wait(Thread& thread) {
  if (!plan_) return;
  state_of(thread).has_waited = true;
  if (narrator_) narrator_->waits(thread);
}

void Staller::start(Thread& thread) {
  if (plan_) pass(thread, true);
}

void Staller::before_call(Thread& thread) {
  if (!plan_) return;
  State& state = state_of(thread);
  state.call = thread.tracee.number();
  ++state.calls[state.call];
  state.has_run = state.has_waited = false;
  state.credit += kEarnedByCall;
  code_of(thread).call_was_made();
  if (narrator_) narrator_->calls(thread);
  // The first reads of a clock all stop the thread, and then ever fewer.
  if (state.free_reads < 0) {
    constexpr uint64_t kFirstReads = 16;
    const uint64_t max_free_reads = std::max(++state.stopped_reads, kFirstReads) - kFirstReads;
    state.free_reads = static_cast<int64_t>(Fate::scale(draw(state, ~state.stopped_reads), max_free_reads + 1));
  }
  pass(thread, false);
}

void Staller::after_call(Thread& thread) {
  if (plan_ && !reads_clock(state_of(thread).call)) pass(thread, true);
}

// Returns false if nothing could happen during a stall of the thread. Wakes other threads in the same order for drawn
// and for written stalls.
bool Staller::matters(const Thread& thread) {
  guest_.readiness.look();
  if (plan_->is_written || plan_->has_other_machines || guest_.clocks.has_running_timer()) return true;
  return std::ranges::any_of(guest_.threads, [&](const Thread& other) {
    return &other != &thread && !other.is_asleep && !other.tracee.ended();
  });
}

// Returns the length of a stall within the thread's credit. If `wanted` is 0, the length is drawn.
Duration Staller::ration(State& state, uint64_t drawn, Duration wanted) {
  const Instant now = guest_.env.clock.now();
  if (now > state.credited) state.credit += (now - std::exchange(state.credited, now)) / kWaitedPerStalled;
  state.credit = std::min(state.credit, 2 * plan_->longest);
  Duration time = wanted > 0ns     ? wanted
                  : drawn % 2 == 0 ? between(1us, std::min(kShortStall, plan_->longest), drawn)
                                   : between(plan_->longest / 16, plan_->longest, drawn);
  if (time > state.credit && wanted > 0ns && state.credit > kShortStall)
    time = std::chrono::floor<std::chrono::microseconds>(state.credit / 2);
  if (time > state.credit) return between(1us, kUnrationed, drawn);
  state.credit -= time;
  state.credited = now + time;
  return time;
}

void Staller::pass(Thread& thread, bool is_after) {
  State& state = state_of(thread);
  if (plan_->is_written) {
    if (plan_->written.empty()) return;
    for (auto [at, end] = plan_->written.equal_range(moment_of(state, is_after)); at != end; ++at)
      if (at->second.file.empty()) strike(thread, at->second);
    return;
  }
  if (plan_->ppm == 0) return;
  if (state.first_stack == 0) state.first_stack = thread.tracee.stack();
  const uint64_t place =
      fold(state.first_stack - thread.tracee.stack(), 2 * static_cast<uint64_t>(state.call) + is_after);
  const uint64_t visits = ++state.visits[place], drawn = draw(state, fold(place, visits));
  if (!plan_->has_room()) return;
  // Two reads of the time of day seldom lie in different seconds, so a later read may wait for the next one.
  if (reads_wall_clock(thread.tracee) && state.stopped_reads > 1 && mix(drawn + 1) % 2 == 0) {
    const auto left = std::chrono::ceil<std::chrono::microseconds>(1s - guest_.wall_time() % 1s);
    if (left <= plan_->longest)
      return strike(thread, {.moment = moment_of(state, is_after), .duration = ration(state, mix(drawn), left)});
  }
  // Linux is likeliest to keep a thread waiting when it has just become ready.
  const bool is_likely = state.call == kStart || state.has_waited;
  const uint64_t ppm = plan_->ppm * (is_likely ? 3 : 1) / std::min(visits, kLeastVisits);
  if (Fate::scale(drawn, 1'000'000) < std::min(ppm, kMaxPpm) && (reads_clock(state.call) || matters(thread)))
    strike(thread, {.moment = moment_of(state, is_after), .duration = ration(state, mix(drawn))});
}

bool Staller::hit(const Thread& thread) {
  if (!plan_) return false;
  State& state = state_of(thread);
  state.credit += kEarnedByCall;
  state.due = code_of(thread).hit(thread, [&] { return moment_of(state, true); }, state.round);
  return state.due && plan_->has_room() && matters(thread);
}

void Staller::stall_at_breakpoint(Thread& thread) {
  CHECK(plan_ != nullptr);
  State& state = state_of(thread);
  CHECK(state.due.has_value());  // hit() has returned true
  Stall stall = *std::exchange(state.due, std::nullopt);
  if (!plan_->is_written) {
    // At a promising place, the stall should outlast those of the other threads.
    const uint64_t drawn = draw(state, fold(fold(stall.offset, stall.hit), stall.moment.nth));
    const bool is_promising = code_of(thread).is_promising(thread.tracee.registers().rip);
    stall.duration = ration(state, drawn, is_promising ? between(plan_->longest / 2, plan_->longest, drawn) : 0ns);
  }
  strike(thread, stall);
}

void Staller::strike(Thread& thread, const Stall& stall) {
  CHECK(!thread.is_stalled);  // only the thread's own fiber stalls it
  RunTrace& trace = guest_.machine.world().trace();
  if (Observer* observer = guest_.command.hooks.observer) observer->before_stall(thread, stall.duration);
  plan_->add_struck(stall);
  trace.fold_decision(fold(thread.number, static_cast<uint64_t>(stall.duration.count())));
  if (narrator_)
    narrator_->stalls(thread, stall);
  else if (trace.recording())
    trace.detail(guest_.machine.actor(), "stall", "{}", words_of(stall));
  if (stall.duration == 0ns) return;
  const Duration began = guest_.wall_time();
  guest_.readiness.look();  // matters() has done this for only some stalls.
  thread.is_waiting = thread.is_stalled = true;
  guest_.readiness.look();
  guest_.clocks.spend(stall.duration);
  guest_.env.scheduler.throw_if_cancelled();
  thread.is_waiting = thread.is_stalled = false;
  thread.calls_in_a_row = 0;
  if (narrator_) narrator_->goes_on(thread, reads_wall_clock(thread.tracee) ? std::optional(began) : std::nullopt);
}

}  // namespace mneme::sim::guest
