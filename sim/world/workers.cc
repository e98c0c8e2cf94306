#include "sim/world/workers.h"

#include "sim/world/machine.h"
#include "sim/world/world.h"

namespace mneme::sim {

namespace {
constexpr WorldTime kShortestDelay = 2000;
constexpr uint64_t kDoublings = 8;
constexpr uint32_t kStarvedPpm = 2000;
constexpr WorldTime kLongestStarved = 50 * kMillisecond;
}  // namespace

struct MachineWorkers::Delay : Event {
  explicit Delay(Machine& machine)
      : Event(EventKind::kJob, machine.actor()), scheduler(machine.world().scheduler()), fiber(scheduler.current()) {}
  void happen() override { scheduler.wake(fiber); }

  fiber::Scheduler& scheduler;
  fiber::Fiber& fiber;
};

bool MachineWorkers::are_parallel() const { return machine_.options().has_workers; }

void MachineWorkers::execute(const std::function<void()>& work) const {
  wait();
  work();
  wait();
}

void MachineWorkers::wait() const {
  if (!are_parallel() || !machine_.process()->alive()) return;
  World& world = machine_.world();
  const uint64_t bits = world.choose(Choice::kJobDelay, machine_.actor(), delays_.next(world.now()));
  const WorldTime least = kShortestDelay << bits % kDoublings;
  const WorldTime time = least + static_cast<WorldTime>(Fate::scale(bits, static_cast<uint64_t>(least))) +
                         world.hiccup(kStarvedPpm, kLongestStarved, Choice::kJobTail, machine_.actor());
  Delay delay(machine_);
  world.events().schedule(delay, next_instant(world.now() + time));
  pending_.push_back(&delay);
  world.scheduler().park(false);
  std::erase(pending_, &delay);
  (void)machine_.process()->alive();
}

void MachineWorkers::crashed() {
  for (Delay* delay : pending_) {
    machine_.world().events().cancel(*delay);
    delay->happen();
  }
}

}  // namespace mneme::sim
