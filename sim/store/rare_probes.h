// The store's probes at which `mneme sim --branch` forks a run (sim/run/branching.h).
#pragma once

#include <span>

#include "sim/run/branching.h"

namespace mneme::sim {

std::span<const RareProbe> kv_rare_probes();

}  // namespace mneme::sim
