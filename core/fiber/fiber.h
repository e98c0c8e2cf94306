// Fibers, the scheduler that runs them on one thread, and the tree of contexts through which they are cancelled.
//
//   Scheduler scheduler;
//   scheduler.run(event_loop, nullptr, [&] { ... });   // the lambda is the first fiber; more are spawned in scopes
//
// Scheduling: a fiber runs until it parks, which means that it suspends itself until another fiber or an event wakes
// it. The scheduler has no stack of its own: a parking fiber switches directly to the next ready fiber. If none is
// ready, the parking fiber calls EventSource::wait(), which waits in the kernel (real node) or advances virtual time
// (simulator) until a fiber is ready.
//
// Cancellation: CancelContext::cancel() wakes every fiber that is parked in a cancellable wait in that context or below
// it. The wait throws Cancelled, and so does every later cancellable wait, until the exception reaches the call that
// created the context (with_scope() or with_deadline() in scope.h). Mneme throws no other exceptions. If the event that
// a fiber waits for and a cancellation both arrive before the fiber runs again, the wait returns normally.
//
// Destructors: an exception that leaves a destructor ends the program. So a destructor that runs because of an
// exception ignores the cancellation of the contexts around it; those that it creates itself work as usual. Any other
// destructor needs a Shield for a cancellable wait.
//
// Exceptions: C++ keeps the list of exceptions being handled per thread. Every switch saves and restores this list
// (Itanium C++ ABI, __cxa_get_globals), so a fiber may park inside a catch block.
//
// Thread: none of these classes is thread-safe, and there is no global state. A process may run several schedulers,
// each on its own thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "core/base/check.h"
#include "core/fiber/stack.h"

namespace mneme::fiber {

struct Cancelled {};

class Fiber;
class Scheduler;

// A node of the cancellation tree. Each CancelContext is a local variable of with_scope() or with_deadline(), so the
// tree has the same shape as the nested calls.
class CancelContext {
 public:
  // Makes this the current fiber's innermost context, until leave(). If the enclosing context is cancelled, so is this
  // one.
  explicit CancelContext(Scheduler& scheduler);
  ~CancelContext();
  CancelContext(const CancelContext&) = delete;
  CancelContext& operator=(const CancelContext&) = delete;

  // Returns the current fiber, which must have created this context, to the enclosing context. All other fibers and
  // contexts below this one must have ended. The destructor calls leave(); a second call does nothing.
  void leave();
  // Cancels this context and all contexts below it. Any code on the scheduler's thread may call this, event handlers
  // included.
  void cancel();
  // Like cancel(), for a simulated process that has crashed: destructors cannot wait either. A fiber in or below this
  // context that reaches std::terminate(), as when Cancelled leaves a destructor, is abandoned: it ends on the spot,
  // like a thread of a killed process, and of its remaining objects only each Finally runs.
  void kill();
  bool cancelled() const { return cancelled_; }
  bool killed() const { return killed_; }
  // True if the cancellation came from outside, so the code that created this context must pass Cancelled on.
  bool parent_cancelled() const { return parent_ && parent_->cancelled_ && !in_destructor_; }

 private:
  friend class Fiber;
  friend class Scheduler;
  CancelContext() = default;  // for Scheduler::root_
  void add(Fiber* fiber);
  void remove(Fiber* fiber);
  void wake_fibers();                         // those of this context whose wait the cancellation ends
  size_t count_fibers(uint32_t actor) const;  // in and below this context

  Scheduler* scheduler_ = nullptr;
  CancelContext* parent_ = nullptr;
  CancelContext* first_child_ = nullptr;
  CancelContext* next_sibling_ = nullptr;
  CancelContext* previous_sibling_ = nullptr;
  Fiber* first_fiber_ = nullptr;  // first of the list of fibers that run directly in this context
  Fiber* owner_ = nullptr;        // the fiber that created the context; nullptr after leave()
  bool cancelled_ = false;
  bool killed_ = false;
  bool in_destructor_ = false;  // created by a destructor during unwinding, so only kill() reaches it from above
  unsigned int uncaught_ = 0;   // exceptions that were unwinding the owner when it created the context
};

// An entry in a fiber's list of Finally objects.
struct FinalStep {
  void (*run)(FinalStep&);
  CancelContext* context;  // the fiber's innermost one when the entry was made
  FinalStep* outer;
};

class Fiber {
 public:
  const char* name() const { return name_; }
  uint64_t id() const { return id_; }        // counts the scheduler's fibers in order of creation, from 0
  uint32_t actor() const { return actor_; }  // inherited from the spawning fiber; see Scheduler::set_actor()
  // A hash of the fiber's place in the tree of spawns, for example "3rd fiber spawned by the 1st fiber of actor 2".
  // Unlike id(), the lineage does not depend on what unrelated fibers spawn, and a restarted actor gets the same ones.
  uint64_t lineage() const { return lineage_; }
  const Stack& stack() const { return stack_; }  // empty for the first fiber, which runs on its thread's stack
  uint64_t turns() const { return turns_; }      // how often the fiber has become ready
  const CancelContext& context() const { return *cancel_context_; }  // the innermost one

 private:
  friend class Scheduler;
  friend class CancelContext;
  friend class Shield;
  template <class F>
  friend class Finally;
  enum class State : uint8_t { kReady, kRunning, kParked, kDone, kAbandoned };

  void* registers_ = nullptr;  // saved while the fiber is not running (an fcontext_t of boost.context)
  State state_ = State::kReady;
  bool wake_on_cancel_ = false;  // true while parked in a cancellable wait
  uint32_t shields_ = 0;         // number of Shields that exist in this fiber
  uint32_t actor_ = 0;
  uint32_t spared_ = 0;  // calls of throw_unless_unwinding() that have returned
  uint64_t id_ = 0;
  uint64_t lineage_ = 0;
  uint64_t spawned_ = 0;  // number of fibers that this one has spawned, for their lineages
  uint64_t turns_ = 0;
  const char* name_ = "main";
  CancelContext* cancel_context_ = nullptr;  // the innermost one
  FinalStep* final_step_ = nullptr;          // the innermost one
  Fiber* next_in_context_ = nullptr;
  Fiber* previous_in_context_ = nullptr;
  // This fiber's part of __cxa_eh_globals while it is not running.
  struct {
    void* caught = nullptr;
    unsigned int uncaught = 0;
  } exceptions_;
  [[maybe_unused]] void* fake_stack_ = nullptr;  // AddressSanitizer's handle while the fiber is not running
  Stack stack_;
  std::move_only_function<void()> entry_;  // destroyed when the fiber ends
};

// Waits for external events on behalf of the scheduler: the event loop of a real node, or the simulated world.
class EventSource {
 public:
  virtual ~EventSource() = default;
  // Called when no fiber can run. Returns true once a fiber may be ready, and false if no event can ever arrive; the
  // scheduler then aborts the process, because all fibers are deadlocked.
  virtual bool wait() = 0;
  // Wakes the fibers whose events have arrived, without waiting. The scheduler calls this regularly while fibers are
  // ready. The simulator does nothing here, because virtual time advances only in wait().
  virtual void poll() {}
};

// Chooses which of the ready fibers runs next. Without a SchedulingPolicy, fibers run in the order in which they
// became ready.
class SchedulingPolicy {
 public:
  static constexpr size_t kNone = SIZE_MAX;  // no ready fiber may run now: call EventSource::wait()

  virtual ~SchedulingPolicy() = default;
  // Returns an index into `ready`, which is not empty, or kNone.
  virtual size_t choose(const std::deque<Fiber*>& ready) = 0;
};

class Scheduler {
 public:
  explicit Scheduler(size_t stack_bytes = kDefaultStackBytes);
  ~Scheduler();
  Scheduler(const Scheduler&) = delete;
  Scheduler& operator=(const Scheduler&) = delete;

  // Runs `main` as the first fiber, on the caller's stack. When run() returns, all spawned fibers have ended, because
  // every scope waits for its fibers. `events` and `policy` (which may be null) must outlive the call.
  template <class F>
  void run(EventSource& events, SchedulingPolicy* policy, F&& main) {
    begin(events, policy);
    struct End {
      Scheduler& scheduler;
      ~End() { scheduler.end(); }
    } const end{*this};
    std::forward<F>(main)();
  }

  // Suspends the current fiber until wake() is called for it; there are no spurious wake-ups. If `cancellable`, a
  // cancellation ends the suspension too, and park() returns at once if the fiber is cancelled already. park() itself
  // never throws: the caller checks cancelled() afterwards.
  void park(bool cancellable);
  // Makes a parked fiber ready. Does nothing if the fiber is ready or running. The fiber must not have ended.
  void wake(Fiber& fiber);
  // Calls EventSource::poll() and puts the current fiber behind all fibers that are ready. Does not throw Cancelled.
  void yield();
  // Yields once the current fiber has called this more than kOperationsInARow times without being suspended. Every I/O
  // operation that can complete without parking calls yield_if_due() first. Otherwise a fiber whose peer or file is
  // always ready would never let others run.
  void yield_if_due() {
    if (++operations_since_switch_ > kOperationsInARow) yield();
  }

  Fiber& current() { return *current_; }
  // The current fiber of the scheduler that runs on this thread; null: none runs. For signal handlers.
  static const Fiber* current_on_thread();
  // True if the current fiber's context is cancelled, and neither a Shield nor unwinding protects the fiber.
  bool cancelled() const { return current_->cancel_context_->cancelled_ && !is_protected(*current_); }
  void throw_if_cancelled() const {
    if (cancelled()) throw Cancelled{};
  }
  // For a call that cannot go on because its process was killed. Throws Cancelled, but returns to a destructor that
  // runs because of an exception; the call then returns an error. A fiber is spared kMaxSparedCalls times, which ends
  // destructors that retry until they succeed.
  void throw_unless_unwinding();
  size_t ready_count() const { return ready_.size(); }  // fibers that wait for their turn
  size_t live_count() const { return live_; }           // spawned fibers that have not ended
  uint64_t switches() const { return switches_; }       // from one fiber to another, since the scheduler exists
  size_t fibers_of(uint32_t actor) const { return root_.count_fibers(actor); }  // looks at every fiber
  // Assigns the current fiber, and the fibers that it spawns from now on, to an actor. In the simulator, actors are the
  // machines, and 0 is the simulated world itself; on a real node, all fibers have actor 0. Lineages start anew here:
  // from now on they depend only on `actor` and on what this fiber and its descendants spawn.
  void set_actor(uint32_t actor);

  // Only for Scope, which guarantees that the fiber ends before `context` does. `name` is a string literal. `entry` is
  // called even if the context is cancelled before the fiber's first turn.
  void spawn(const char* name, CancelContext& context, std::move_only_function<void()> entry);

#if MNEME_ADDRESS_SANITIZER
  static constexpr size_t kDefaultStackBytes = 512 * 1024;
#else
  static constexpr size_t kDefaultStackBytes = 128 * 1024;
#endif
  // While fibers are ready, EventSource::poll() is called once in this many turns. Otherwise fibers that keep waking
  // each other would starve all external events.
  static constexpr uint32_t kRunsBetweenPolls = 128;
  static constexpr uint32_t kOperationsInARow = 16;    // see yield_if_due()
  static constexpr uint32_t kMaxSparedCalls = 10'000;  // see throw_unless_unwinding()

 private:
  friend class CancelContext;
  friend struct FiberEntry;
  void begin(EventSource& events, SchedulingPolicy* policy);
  void end();
  unsigned int uncaught_in(const Fiber& fiber) const;
  bool is_unwinding(const Fiber& fiber) const;  // an exception that is thrown now would leave a destructor
  bool is_protected(const Fiber& fiber) const;  // from the cancellation of its context
  [[noreturn]] static void abandon_or_terminate();
  [[noreturn]] void end_current(Fiber::State state);
  void make_ready(Fiber& fiber);
  void switch_to_next();
  void switch_to(Fiber* next);
  void after_switch(void* previous_registers);
  [[noreturn]] void run_entry();
  Fiber* wait_for_next();  // removes the fiber to run next from `ready_`

  StackPool stacks_;
  Fiber main_;
  CancelContext root_;
  Fiber* current_ = nullptr;
  Fiber* previous_ = nullptr;  // the fiber that has just switched away; only set during a switch
  EventSource* events_ = nullptr;
  SchedulingPolicy* policy_ = nullptr;
  std::deque<Fiber*> ready_;
  uint64_t spawned_ = 0;
  uint64_t switches_ = 0;
  uint32_t runs_since_poll_ = 0;
  uint32_t operations_since_switch_ = 0;
  size_t live_ = 0;
};

// While a Shield exists, the fiber that created it ignores cancellation. For code that must finish, for example because
// it waits until other fibers have ended.
class Shield {
 public:
  explicit Shield(Scheduler& scheduler) : fiber_(scheduler.current()) { ++fiber_.shields_; }
  ~Shield() { --fiber_.shields_; }
  Shield(const Shield&) = delete;
  Shield& operator=(const Shield&) = delete;

 private:
  Fiber& fiber_;
};

// A local variable that calls a function when its block is left: by a return, by an exception, or because the fiber is
// abandoned (CancelContext::kill()). The function may suspend, and must not throw.
template <class F>
class Finally : private FinalStep {
 public:
  Finally(Scheduler& scheduler, F fn) : fiber_(scheduler.current()), fn_(std::move(fn)) {
    run = [](FinalStep& step) { static_cast<Finally&>(step).fn_(); };
    context = fiber_.cancel_context_;
    outer = fiber_.final_step_;
    fiber_.final_step_ = this;
  }
  ~Finally() {
    fiber_.final_step_ = outer;
    fn_();
  }
  Finally(const Finally&) = delete;
  Finally& operator=(const Finally&) = delete;

 private:
  Fiber& fiber_;
  F fn_;
};

}  // namespace mneme::fiber
