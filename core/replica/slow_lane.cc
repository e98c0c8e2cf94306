#include "core/replica/slow_lane.h"

#include "core/base/check.h"
#include "core/kv/table/demand.h"
#include "core/store/probes.h"

namespace mneme::replica {

void SlowLane::start(fiber::Scope& scope) {
  scope_ = &scope;
  add_fiber();
}

void SlowLane::add(Task task) {
  tasks_.push_back(std::move(task));
  add_fiber();
}

void SlowLane::add_fiber() {
  if (scope_ == nullptr || tasks_.empty() || has_fiber_) return;
  has_fiber_ = true;
  // A fiber that is cancelled before it begins never reaches work(), and must not leave its tasks behind either.
  auto drop_tasks = [](SlowLane* lane) {
    lane->tasks_.clear();
    lane->has_fiber_ = false;
  };
  std::unique_ptr<SlowLane, decltype(drop_tasks)> unstarted(this);
  scope_->spawn("slow lane", [lane = std::move(unstarted)]() mutable { return lane.release()->work(); });
}

Result<void> SlowLane::work() {
  // Tasks keep their replicas, which must not outlive the node's fibers.
  const fiber::Finally end(env_.scheduler, [this] {
    if (!tasks_.empty()) tasks_.front().machine->table().cache()->slow_unit_bytes = 0;
    tasks_.clear();
    has_fiber_ = false;
  });
  for (; !tasks_.empty(); tasks_.pop_front()) {
    const Task& task = tasks_.front();
    try {
      const Grant grant(*this);
      is_cancelled_ = !task.is_wanted();
      throw_if_cancelled();
      TRY(task.run(*this));
    } catch (const fiber::Cancelled&) {
      env_.scheduler.throw_if_cancelled();
      env_.trace.reached(Probe::slow_unit_cancelled);
    }
    task.machine->table().cache()->slow_unit_bytes = 0;
    CHECK(task.machine->store().meter.lane() == nullptr);  // otherwise the machine would stay busy
    task.ended();
    paused_();
    env_.scheduler.yield();
  }
  return {};
}

void SlowLane::before_suspension() {
  const Task& task = tasks_.front();
  env_.clock.spend(task.machine->take_work());
  if (!is_cancelled_ && task.suspending) task.suspending();
}

void SlowLane::after_suspension() {
  const Task& task = tasks_.front();
  is_cancelled_ = is_cancelled_ || env_.scheduler.cancelled() || !task.is_wanted();
  if (!is_cancelled_ && task.resumed) task.resumed();
}

// Freeing a large collection takes hundreds of steps, in which a unit could load all that its budget allows.
void SlowLane::make_room() {
  kv::Cache& cache = *tasks_.front().machine->table().cache();
  paused_();
  while (cache.is_overfull() && cache.heap().has_garbage() && !env_.scheduler.cancelled()) {
    env_.scheduler.yield();
    paused_();
  }
}

void SlowLane::pause() {
  before_suspension();
  tasks_.front().machine->note_unit_bytes();
  make_room();
  env_.scheduler.yield();
  after_suspension();
}

void SlowLane::throw_if_cancelled() {
  if (is_cancelled_) throw fiber::Cancelled();
  env_.scheduler.throw_if_cancelled();
}

void SlowLane::wait_for(const std::shared_ptr<kv::Demand>& demand) {
  before_suspension();
  make_room();
  loader_.load(demand, tasks_.front().machine, [this] { loaded_.notify_one(); });
  loaded_.wait_until([&] { return demand->running == 0; });
  after_suspension();
  throw_if_cancelled();
}

}  // namespace mneme::replica
