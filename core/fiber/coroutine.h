// Runs C++20 coroutines among fibers, so that they can use Env in the simulator and in real processes.
//
//   fiber::Task<int> twice_later(fiber::Bridge& bridge, Env& env, int number) {
//     co_await bridge.call([&] { env.clock.sleep_for(env.scheduler, 1s); });   // a coroutine waits for fiber code
//     co_return 2 * number;
//   }
//   const int six = fiber::run_coroutine(env.scheduler, [&](fiber::Bridge& bridge) {   // a fiber waits for a coroutine
//     return twice_later(bridge, env, 3);
//   });
//
// All coroutines of a bridge run in the fiber that called run_coroutine(). So wrap whatever suspends in call();
// otherwise the other coroutines wait, too. A coroutine needs a stack only during a call().
//
// Coroutines of other libraries can await call() and a Task, and a Task can await their types, provided that they use
// no threads, clocks or I/O of their own.
//
// Cancellation: `co_await bridge.call(...)` throws Cancelled. Tasks that then still wait for something else are
// destroyed.
#pragma once

#include <coroutine>
#include <deque>
#include <exception>
#include <functional>
#include <list>
#include <optional>
#include <type_traits>
#include <utility>

#include "core/fiber/scope.h"
#include "core/fiber/sync.h"

namespace mneme::fiber {

namespace detail {

// What a function or coroutine has returned or thrown.
template <class T>
struct Completion {
  void return_value(T returned) { value.emplace(std::move(returned)); }
  T take() {
    if (exception) std::rethrow_exception(exception);
    return std::move(*value);
  }
  std::optional<T> value;
  std::exception_ptr exception;
};

template <>
struct Completion<void> {
  void return_void() {}
  void take() const {
    if (exception) std::rethrow_exception(exception);
  }
  std::exception_ptr exception;
};

}  // namespace detail

// A coroutine that begins when it is awaited, which may happen once. Its exception goes to the awaiting coroutine.
template <class T = void>
class [[nodiscard]] Task {
 public:
  struct promise_type : detail::Completion<T> {
    struct ResumeCaller : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> self) noexcept {
        return self.promise().caller;
      }
    };
    promise_type() = default;  // an aggregate would be initialised with the coroutine's arguments
    Task get_return_object() { return Task(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    ResumeCaller final_suspend() noexcept { return {}; }
    void unhandled_exception() { this->exception = std::current_exception(); }

    std::coroutine_handle<> caller = std::noop_coroutine();
  };

  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  ~Task() {
    if (handle_) handle_.destroy();
  }

  bool await_ready() const { return false; }
  // Resumes the task here instead of returning its handle. Without optimisation, GCC does not turn a returned handle
  // into a tail call, so a loop over tasks that end at once would overflow the stack.
  bool await_suspend(std::coroutine_handle<> caller) {
    handle_.resume();
    handle_.promise().caller = caller;
    return !handle_.done();
  }
  T await_resume() { return handle_.promise().take(); }

 private:
  friend class Bridge;
  explicit Task(std::coroutine_handle<promise_type> handle) : handle_(handle) {}

  std::coroutine_handle<promise_type> handle_;
};

class Bridge {
 public:
  // `co_await call(fn)` runs fn() in a new fiber, and yields what it returns or throws. The coroutine must not be
  // destroyed meanwhile.
  template <class F>
  [[nodiscard]] auto call(F fn) {
    return Call<F>(*this, std::move(fn));
  }
  // Runs the task concurrently with the caller. An exception that escapes from the task cancels all tasks of the
  // bridge.
  void spawn(Task<> task);

 private:
  template <class F>
  friend auto run_coroutine(Scheduler& scheduler, F make_task);
  using Tasks = std::list<std::optional<Task<>>>;

  template <class F>
  class Call : public std::suspend_always {
   public:
    using T = std::remove_cvref_t<std::invoke_result_t<F&>>;

    Call(Bridge& bridge, F fn) : bridge_(bridge), fn_(std::move(fn)) {}
    void await_suspend(std::coroutine_handle<> caller) {
      bridge_.start_call(caller, completion_.exception, [this] {
        if constexpr (std::is_void_v<T>)
          fn_();
        else
          completion_.return_value(fn_());
      });
    }
    T await_resume() { return completion_.take(); }

   private:
    Bridge& bridge_;
    F fn_;
    detail::Completion<T> completion_;
  };

  template <class T>
  static Task<> complete(Task<T> task, detail::Completion<T>& completion) {
    if constexpr (std::is_void_v<T>)
      co_await task;
    else
      completion.return_value(co_await task);
  }

  explicit Bridge(Scope& scope) : scope_(scope), posted_(scope.scheduler()) {}
  static void run(Scheduler& scheduler, const std::function<Task<>(Bridge&)>& make_task);
  void run_steps();
  void post(std::function<void()> step);
  void start_call(std::coroutine_handle<> caller, std::exception_ptr& thrown, std::function<void()> fn);
  Task<> supervise(Task<> task, Tasks::iterator place);

  Scope& scope_;                             // owns the fibers of calls
  std::deque<std::function<void()>> steps_;  // Work for the bridge's fiber: start, resume or destroy a coroutine.
  Condition posted_;
  size_t calls_ = 0;              // The number of calls whose fibers have not ended.
  std::exception_ptr exception_;  // The first exception that has escaped from a task.
  Tasks tasks_;
};

// Runs make_task(Bridge&), which returns a Task<T>, and returns the T. Suspends until that task and all spawned ones
// have ended, and throws the first exception that has escaped from one of them. Cancellable.
template <class F>
auto run_coroutine(Scheduler& scheduler, F make_task) {
  detail::Completion<decltype(make_task(std::declval<Bridge&>()).await_resume())> completion;
  Bridge::run(scheduler, [&](Bridge& bridge) { return Bridge::complete(make_task(bridge), completion); });
  return completion.take();
}

}  // namespace mneme::fiber
