#include "sim/world/cpu.h"

#include <utility>

#include "sim/world/world.h"

namespace mneme::sim {

Cpu::Cpu(World& world, uint32_t actor, int64_t compute_ns) : world_(world), actor_(actor), release_(actor) {
  set_compute(compute_ns);
}

void Cpu::pause_until(WorldTime until) {
  world_.trace().record(actor_, "fault", "pauses", env::Level::kInfo);
  hold(paused_until_, until);
}

void Cpu::resume() {
  const WorldTime old_end = held_until();
  paused_until_ = std::min(paused_until_, world_.now());
  const WorldTime end = std::max(held_until(), world_.now());
  // Events that became due during the pause were rescheduled to its end.
  if (end < old_end) world_.events().move(actor_, old_end, end);
}

void Cpu::set_compute(int64_t ns) {
  compute_ns_ = ns;
  if (ns > 0) world_.computing_takes_time_ = true;
}

void Cpu::begin_turn() {
  if (compute_ns_ > 0) keep_busy_until(world_.now() + compute_ns_);
}

// No other turn begins at the same time as one with work, because the work holds the machine.
void Cpu::work(int64_t ns) {
  if (ns <= 0) return;
  if (std::exchange(worked_at_, world_.now()) != world_.now()) turn_work_ = 0;
  turn_work_ += ns;
  longest_work_ = std::max(longest_work_, turn_work_);
  keep_busy_until(std::max(busy_until_, world_.now()) + ns);
}

void Cpu::release() {
  busy_until_ = paused_until_ = world_.now();
  worked_at_ = -1;
}

void Cpu::expect_release() {
  if (!release_.scheduled() || release_.at() != held_until()) world_.events().schedule(release_, held_until());
}

void Cpu::hold(WorldTime& hold, WorldTime until) {
  const bool longer = until > held_until();
  hold = std::max(hold, until);
  if (longer) world_.some_machine_held_until_ = std::max(world_.some_machine_held_until_, until);
}

}  // namespace mneme::sim
