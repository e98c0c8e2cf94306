// The timeouts of a run, which follow from its devices and clocks.
#pragma once

#include "sim/store/plan/options.h"

namespace mneme::sim {

// Raises the drawn timeouts to what an operator would choose for the run's disks and links, and keeps the drift of
// clocks within what leases allow for. Given values stay. Returns kInvalid if leases and drift are given, and are not
// safe together.
Result<void> derive_timeouts(Options& drawn, const Options& asked);

}  // namespace mneme::sim
