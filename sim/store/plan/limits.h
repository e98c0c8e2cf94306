// Makes the bounds and intervals of a node (core/store/tuning.h) options of a run, in the section [limits].
//
// A run is too short to fill a queue of 32 MiB or to wait for a minute. So each option is small in some seeds, and has
// its real value in the others.
#pragma once

#include <span>

#include "core/env/env.h"
#include "core/fiber/scope.h"
#include "core/store/tuning.h"
#include "sim/world/options.h"

namespace mneme::sim {

std::span<const OptionSpec> kv_limit_specs();
// The sizes that a script may set: those of the section [storage], and a few others.
struct NamedLimit {
  std::string_view name;
  size_t Tuning::* member;
};
std::span<const NamedLimit> named_limits();
Tuning tuning_of(const Options& options);
// With another cache and other pages than the neighbours of that machine have, which must change no result.
[[nodiscard]] Tuning varied_for_node(Tuning tuning, uint32_t machine);
// Draws small values for all limits of the section [storage].
[[nodiscard]] Tuning with_small_storage(Tuning tuning, const Fate& fate);
// Lowers the limits that clients see in replies. Workloads expect the replies of a real node, so only scripts use these
// values, and rely on them.
[[nodiscard]] Tuning with_reply_limits(Tuning tuning);

// `tuning` must outlive the result.
[[nodiscard]] inline Env with_tuning(const Env& env, const Tuning& tuning) {
  return {env.scheduler, env.clock, env.network, env.disk, env.random, env.trace, tuning, env.workers};
}

// As fiber::with_deadline(), by the process's clock.
auto with_timeout(Env& env, Duration timeout, const auto& work) {
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + timeout, work);
}

inline void sleep_for(Env& env, Duration time) { env.clock.sleep_for(env.scheduler, time); }

}  // namespace mneme::sim
