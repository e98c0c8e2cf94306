// The one fiber of a node in which slow units run (core/kv/costs/lane.h), one after the other.
//
//   lane.add({.machine = machine,
//             .is_wanted = ...,
//             .run = [&](kv::Lane& lane) { return machine->apply(..., &lane); }});
//
// A unit in the lane pauses every few milliseconds, so heartbeats, probes, signals and other shards are served, and the
// cache makes room for it. It waits in place for the Loader. With only one lane, only one unit at a time holds much
// memory. The fiber exists only while there is a task.
//
// A unit on its coordinator needs no state machine and no files. It pauses in its client's fiber, and holds a Grant.
#pragma once

#include <deque>
#include <functional>
#include <memory>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/kv/costs/lane.h"
#include "core/replica/loader.h"

namespace mneme::replica {

class SlowLane final : private kv::Lane {
 public:
  struct Task {
    std::shared_ptr<kv::StateMachine> machine;
    // Called before run(), and after each suspension. If it returns false, the task is cancelled.
    std::function<bool()> is_wanted;
    std::function<Result<void>(kv::Lane& lane)> run;  // an error ends the node
    // Called before each suspension, and after it if the task is still wanted. May be empty.
    std::function<void()> suspending;
    std::function<void()> resumed;
    std::function<void()> ended;  // also if the task was cancelled
  };

  // While this object exists, no other unit is in the lane. The constructor suspends.
  class Grant {
   public:
    explicit Grant(SlowLane& lane) : lane_(lane) { lane_.grants_.acquire(); }
    ~Grant() { lane_.grants_.release(); }
    Grant(const Grant&) = delete;
    Grant& operator=(const Grant&) = delete;

   private:
    SlowLane& lane_;
  };

  // `paused` is called before each pause.
  SlowLane(Env& env, Loader& loader, std::function<void()> paused)
      : env_(env), loader_(loader), paused_(std::move(paused)), loaded_(env.scheduler), grants_(env.scheduler, 1) {}

  // Tasks run in a fiber of `scope`, and none before this call.
  void start(fiber::Scope& scope);
  void add(Task task);  // does not suspend
  bool is_busy() const { return has_fiber_; }

 private:
  void pause() override;  // kv::Lane
  void throw_if_cancelled() override;
  void wait_for(const std::shared_ptr<kv::Demand>& demand) override;

  void add_fiber();
  Result<void> work();
  void make_room();  // may suspend
  void before_suspension();
  void after_suspension();

  Env& env_;
  Loader& loader_;
  std::function<void()> paused_;
  fiber::Scope* scope_ = nullptr;
  fiber::Condition loaded_;
  fiber::Semaphore grants_;
  std::deque<Task> tasks_;  // the first one is running
  bool has_fiber_ = false;
  bool is_cancelled_ = false;  // True if the running task is cancelled.
};

}  // namespace mneme::replica
