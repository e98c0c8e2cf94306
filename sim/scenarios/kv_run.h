// Simulates the store: a cluster of nodes, its clients and its operators, under faults.
//
// When the faults end, the run examines the cluster as far as the option `audit` says:
//   reads    A majority, and then the whole cluster, answers reads of a few keys.
//   service  The cluster comes to rest without clients (kv_rest.h), serves a lone client (kv_service.h), and comes to
//            rest again.
//   restart  All machines lose power and start again, so that what is on their disks is judged, too.
// From `service` on, every key that was written is finally read.
#pragma once

#include "sim/run/run.h"
#include "sim/scenarios/kv_options.h"
#include "sim/scenarios/plan.h"

namespace mneme::sim {

// kInvalid: the options contradict each other.
Result<RunResult> run_kv(const Recipe& recipe, const RunHooks& hooks);

// A recipe for tests: all options are open.
inline Recipe kv_recipe(uint64_t seed) { return {nullptr, "kv", seed, KvOptions()}; }

}  // namespace mneme::sim
