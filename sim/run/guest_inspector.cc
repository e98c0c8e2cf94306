#include "sim/run/guest_inspector.h"

#include <algorithm>
#include <set>
#include <tuple>

namespace mneme::sim {

namespace {

// Returns the last wanted process to end by time `at`, or null.
const GuestProcess* last_to_end(std::span<const GuestProcess> all, WorldTime at,
                                const std::function<bool(const GuestProcess&)>& is_wanted) {
  const GuestProcess* last = nullptr;
  for (const GuestProcess& one : all)
    if (one.ended <= at && (!last || one.ended >= last->ended) && is_wanted(one)) last = &one;
  return last;
}

}  // namespace

const GuestProcess* main_process(std::span<const GuestProcess> all, WorldTime at,
                                 const std::function<bool(const GuestProcess&)>& is_wanted) {
  // Processes that have started another program, as a test does with the program under test.
  std::set<uint32_t> delegates;
  for (const GuestProcess& one : all)
    if (one.is_alive_at(at) && one.programs > 0 && !one.is_runner)
      for (uint32_t above = one.parent; above != 0; above = all[above - 1].parent) delegates.insert(above);
  // Servers are the first machines.
  const auto rank = [&](const GuestProcess& one) {
    return std::tuple(!one.is_runner, ~one.machine, !delegates.contains(one.number), one.time_slices);
  };
  const GuestProcess* best = nullptr;
  for (const GuestProcess& one : all)
    if (one.is_alive_at(at) && !one.program.empty() && is_wanted(one) && (!best || rank(one) > rank(*best)))
      best = &one;
  return best;
}

const GuestProcess* prime_suspect(std::span<const GuestProcess> all, WorldTime at,
                                  const std::function<bool(const GuestProcess&)>& is_wanted) {
  constexpr WorldTime kJustBefore = 100 * kMillisecond;
  const auto is_recent = [&](const GuestProcess& one) { return at - one.ended <= kJustBefore; };
  const GuestProcess* command = last_to_end(all, at, [&](const GuestProcess& one) {
    return one.is_command && one.cause != 0 && is_wanted(all[one.cause - 1]);
  });
  const GuestProcess* cause = command ? &all[command->cause - 1] : nullptr;
  if (cause && (is_recent(*command) || cause->has_crashed)) return cause;
  const auto has_just_crashed = [&](const GuestProcess& one) {
    return one.has_crashed && is_recent(one) && is_wanted(one);
  };
  if (const GuestProcess* crashed = last_to_end(all, at, has_just_crashed)) return crashed;
  if (const GuestProcess* alive = main_process(all, at, is_wanted)) return alive;
  if (cause) return cause;
  const auto rank = [&](const GuestProcess& one) {
    return std::tuple(one.began <= at, !one.is_runner, one.time_slices);
  };
  const GuestProcess* best = nullptr;
  for (const GuestProcess& one : all)
    if (!one.program.empty() && is_wanted(one) && (!best || rank(one) >= rank(*best))) best = &one;
  return best;
}

}  // namespace mneme::sim
