// Makes the bounds and intervals of a node (core/base/tuning.h) options of a run, in the section [limits].
//
// A run is too short to fill a queue of 32 MiB or to wait for a minute. So each option is small in some seeds, and has
// its real value in the others.
#pragma once

#include <span>

#include "core/base/tuning.h"
#include "sim/world/options.h"

namespace mneme::sim {

std::span<const OptionSpec> kv_limit_specs();
Tuning tuning_of(const Options& options);

}  // namespace mneme::sim
