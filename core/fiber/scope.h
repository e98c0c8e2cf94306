// Structured concurrency: a Scope owns fibers and resources, and with_scope() returns only when all of them are gone.
//
//   Result<void> result = with_scope(scheduler, [&](Scope& scope) -> Result<void> {
//     scope.spawn("reader", [&] { return read_all(); });   // an ordinary fiber: with_scope() waits for its end
//     scope.spawn_daemon("ping", [&] { ping_forever(); }); // a daemon: cancelled when body and `reader` have ended
//     return write_all();                                  // the body
//   });
//
// Leaving a scope takes these steps:
//   1. Wait for the body and the ordinary fibers. If one of them returns an error, or an enclosing scope or deadline is
//      cancelled, all of them are cancelled first.
//   2. Cancel the daemons and wait for them.
//   3. Run the on_release() functions, last registered first.
//   4. Return the first error. If there is none and an enclosing scope or deadline was cancelled, throw Cancelled.
//
// If the body throws, all fibers are cancelled, and with_scope() throws the exception again after step 3. Any exception
// but Cancelled that leaves a spawned fiber ends the process, as with a thread.
//
// with_scope() takes the body as a function, because leaving a scope returns an error or throws, which a destructor at
// the end of a C++ block cannot. The design follows Eio's Switch (lib_eio/core/switch.ml).
#pragma once

#include <functional>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "core/base/error.h"
#include "core/fiber/fiber.h"
#include "core/fiber/timer.h"

namespace mneme::fiber {

class Scope {
 public:
  Scope(const Scope&) = delete;
  Scope& operator=(const Scope&) = delete;

  // Starts a fiber for which the scope waits. The fiber first runs when the caller suspends; spawn() itself does not
  // suspend. `fn` returns void or Result<void>; an error cancels the body and all other fibers of the scope. `name` is
  // a string literal, because the fiber keeps the pointer.
  template <class F>
  void spawn(const char* name, F fn) {
    start(name, false, std::move(fn));
  }
  // Like spawn(), but the fiber is cancelled once the body and all ordinary fibers have ended. For endless loops.
  template <class F>
  void spawn_daemon(const char* name, F fn) {
    start(name, true, std::move(fn));
  }
  // Registers a function that runs when all fibers of the scope have ended. The function may suspend, and cancellation
  // does not interrupt it.
  void on_release(std::move_only_function<void()> release) { releases_.push_back(std::move(release)); }
  // Cancels the body and all fibers of the scope. with_scope() returns success unless an error occurred.
  void cancel() { context_.cancel(); }
  // Like cancel(), but with_scope() returns `error`, or an earlier one if there was any.
  void fail(Error error);
  Scheduler& scheduler() { return scheduler_; }
  CancelContext& context() { return context_; }

 private:
  template <class F>
  friend Result<void> with_scope(Scheduler&, F&&);

  explicit Scope(Scheduler& scheduler) : scheduler_(scheduler), context_(scheduler), owner_(scheduler.current()) {}
  template <class F>
  void start(const char* name, bool daemon, F fn);
  // Calls the body or the function of a fiber, and fails the scope if that returns an error.
  template <class F, class... Args>
  void call(F& fn, Args&... args) {
    if constexpr (std::is_void_v<std::invoke_result_t<F&, Args&...>>) {
      fn(args...);
    } else {
      Result<void> result = fn(args...);
      if (!result) fail(std::move(result).error());
    }
  }
  void started(bool daemon) { ++(daemon ? daemons_ : children_); }
  void ended(bool daemon);
  void body_ended(bool cancelled);  // suspends until all fibers have ended
  void release();
  Result<void> outcome();

  Scheduler& scheduler_;
  CancelContext context_;
  Fiber& owner_;                // the fiber that runs the body
  size_t children_ = 0;         // ordinary fibers that have not ended
  size_t daemons_ = 0;          // daemons that have not ended
  bool joining_ = false;        // the owner is parked in body_ended()
  std::optional<Error> error_;  // the first error of the body or a fiber
  std::vector<std::move_only_function<void()>> releases_;
};

template <class F>
void Scope::start(const char* name, bool daemon, F fn) {
  started(daemon);
  scheduler_.spawn(name, context_, [this, daemon, held = std::optional<F>(std::move(fn))]() mutable {
    Finally report_end(scheduler_, [&] { ended(daemon); });
    // Destroys the captures of `fn` like local variables, so that the same rules hold for their destructors.
    struct Captures {
      std::optional<F>& of;
      ~Captures() { of.reset(); }
    } const captures{held};
    scheduler_.throw_if_cancelled();
    call(*held);
  });
}

// Creates a scope and runs fn(Scope&), which returns void or Result<void>, as its body in the current fiber. Suspends
// until the scope has been left.
template <class F>
Result<void> with_scope(Scheduler& scheduler, F&& fn) {
  Scope scope(scheduler);
  try {
    bool returned = false;
    Finally join(scheduler, [&] { scope.body_ended(!returned); });
    scope.call(fn, scope);
    returned = true;
  } catch (const Cancelled&) {  // outcome() throws again if the cancellation came from above
  } catch (...) {
    scope.release();
    throw;
  }
  scope.release();
  return scope.outcome();
}

// Runs fn(), which returns a Result<T>, in the current fiber, and returns its result. If fn() has not returned at time
// `at`, it is cancelled at its next wait, and the result is kTimeout. `timers`: those of the clock to which `at`
// refers, as in with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 1s, ...). Suspends if fn() does.
template <class F>
auto with_deadline(Scheduler& scheduler, TimerQueue& timers, Instant at, F&& fn) -> std::invoke_result_t<F&> {
  struct Deadline : Timer {
    explicit Deadline(Scheduler& s) : Timer([](Timer& t) { static_cast<Deadline&>(t).context.cancel(); }), context(s) {}
    CancelContext context;
  } deadline(scheduler);
  timers.arm(deadline, at);
  try {
    auto result = fn();
    deadline.context.leave();
    return result;
  } catch (const Cancelled&) {
    if (deadline.context.parent_cancelled()) throw;
    deadline.context.leave();
    return fail(ErrorCode::kTimeout, "the deadline passed");
  }
}

}  // namespace mneme::fiber
