#include "sim/faults/waits.h"

#include <fmt/format.h>

namespace mneme::sim {

namespace {

constexpr uint64_t kSuspensionsPerStep = 2;

// Skips a to f too, because numbers may be hexadecimal.
uint64_t hash_without_numbers(uint64_t hash, std::string_view text) {
  for (const char letter : text)
    if (letter > 'f' && letter <= 'z') hash = hash * 31 + static_cast<uint8_t>(letter);
  return hash;
}

}  // namespace

std::string Wait::text() const {
  if (step.empty())
    return fmt::format("'{}' {}", fiber.name(), fiber.turns() == 1 ? "before its first turn" : "between two turns");
  return fmt::format("'{}' after '{}'{}{}", fiber.name(), step, path.empty() ? "" : " ", path);
}

Waits::Waits(World& world, uint32_t servers, std::function<void(const Wait&)> ending)
    : world_(world), servers_(servers), ending_(std::move(ending)) {
  RunTrace& trace = world.trace();
  trace.after_step = [this, others = std::move(trace.after_step)](const RunTrace::Step& step) {
    note(step);
    if (others) others(step);
  };
  trace.after_probe = [this, others = std::move(trace.after_probe)](Probe probe, uint32_t actor) {
    note({name_of(probe)});
    if (others) others(probe, actor);
  };
  world.before_each_turn([this](const fiber::Fiber& fiber) { before_time_slice(fiber); });
}

void Waits::stop() {
  servers_ = 0;
  world_.before_each_turn({});
}

Waits::Trail& Waits::trail_of(const fiber::Fiber& fiber) {
  Trail& trail = trails_[fiber.id() % kTrails];
  if (trail.fiber != fiber.id()) trail = {.fiber = fiber.id(), .name = hash_without_numbers(0, fiber.name())};
  return trail;
}

void Waits::note(const RunTrace::Step& step) {
  const fiber::Fiber& fiber = world_.scheduler().current();
  if (fiber.actor() == 0 || fiber.actor() > servers_) return;
  Trail& trail = trail_of(fiber);
  trail.time_slice = fiber.turns();
  trail.step = step.what;
  if (!step.path.empty()) trail.path = step.path;
}

void Waits::before_time_slice(const fiber::Fiber& fiber) {
  if (fiber.actor() > servers_) return;
  Trail& trail = trail_of(fiber);
  const uint64_t suspensions = std::min(fiber.turns() - trail.time_slice, kSuspensionsPerStep + 1);
  if (suspensions > kSuspensionsPerStep) {
    trail.step = {};
    trail.path.clear();
  }
  const uint64_t name = hash_without_numbers(hash_without_numbers(trail.name, trail.step), trail.path);
  ending_({fiber, mix(name * 31 + suspensions), trail.step, trail.path});
}

}  // namespace mneme::sim
