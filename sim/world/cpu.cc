#include "sim/world/cpu.h"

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

void Cpu::release() { busy_until_ = paused_until_ = world_.now(); }

void Cpu::expect_release() {
  if (!release_.scheduled() || release_.at() != held_until()) world_.events().schedule(release_, held_until());
}

void Cpu::hold(WorldTime& hold, WorldTime until) {
  const bool longer = until > held_until();
  hold = std::max(hold, until);
  if (longer) world_.some_machine_held_until_ = std::max(world_.some_machine_held_until_, until);
}

}  // namespace mneme::sim
