// Checks that competing groups do not stall a cluster at rest. Part of rivals.cc.
//
// Clients move numbers between random pairs of a few keys, so the groups of several nodes give way and begin again. A
// group that then has fewer members leaves reservations behind, which block their keys for 100 ms. That is hundreds of
// commits on real nodes, but only a few on simulated disks, so the check asks for the cause and not for the time.
#pragma once

#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

// Once in a run. Suspends.
Result<void> demand_whole_groups(Turn& turn, Workload::Machines machines, const Options& options);

}  // namespace mneme::sim
