#include "core/fiber/coroutine.h"

#include <memory>

namespace mneme::fiber {

void Bridge::run(Scheduler& scheduler, const std::function<Task<>(Bridge&)>& make_task) {
  std::exception_ptr thrown;
  (void)with_scope(scheduler, [&](Scope& scope) {
    Bridge bridge(scope);
    bridge.spawn(make_task(bridge));
    try {
      bridge.run_steps();
    } catch (const Cancelled&) {
      thrown = std::current_exception();
    }
    if (bridge.exception_) thrown = bridge.exception_;
  });
  if (thrown) std::rethrow_exception(thrown);
}

void Bridge::run_steps() {
  while (!tasks_.empty() || !steps_.empty() || calls_ > 0) {
    if (steps_.empty()) {
      std::optional<Shield> shield;
      if (calls_ > 0) shield.emplace(scope_.scheduler());  // calls use the variables of their coroutines
      posted_.wait();
      continue;
    }
    const std::function<void()> step = std::move(steps_.front());
    steps_.pop_front();
    step();
  }
}

void Bridge::post(std::function<void()> step) {
  steps_.push_back(std::move(step));
  posted_.notify_one();
}

void Bridge::spawn(Task<> task) {
  const auto place = tasks_.emplace(tasks_.end());
  post(place->emplace(supervise(std::move(task), place)).handle_);
}

Task<> Bridge::supervise(Task<> task, Tasks::iterator place) {
  try {
    co_await task;
  } catch (...) {
    if (!exception_) exception_ = std::current_exception();
    scope_.cancel();
  }
  post([this, place] { tasks_.erase(place); });
}

void Bridge::start_call(std::coroutine_handle<> caller, std::exception_ptr& thrown, std::function<void()> fn) {
  // The fiber may be cancelled before it starts, and then only destroys its closure. It may also be abandoned within
  // fn(), and then only runs the Finally. Either way the coroutine resumes, with Cancelled.
  thrown = std::make_exception_ptr(Cancelled{});
  auto report_end = [caller](Bridge* bridge) {
    --bridge->calls_;
    bridge->post(caller);
  };
  std::unique_ptr<Bridge, decltype(report_end)> pending(this, report_end);
  ++calls_;
  posted_.notify_one();  // if another fiber has resumed the caller, run_steps() is waiting without a shield
  scope_.spawn("coroutine", [this, &thrown, fn = std::move(fn), pending = std::move(pending)]() mutable {
    Finally report(scope_.scheduler(), [&] { pending.reset(); });
    try {
      fn();
      thrown = nullptr;
    } catch (...) {
      thrown = std::current_exception();
    }
  });
}

}  // namespace mneme::fiber
