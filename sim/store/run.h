// Simulates the store: a cluster of nodes, its clients and its operators, under faults.
//
// When the faults end, the cluster is healed and examined (oracles/audit/audit.h).
#pragma once

#include "sim/run/run.h"
#include "sim/store/faults/swarm.h"

namespace mneme::sim {

// kInvalid: the options contradict each other.
Result<RunResult> run_kv(const Recipe& recipe, const RunHooks& hooks);

// A recipe for tests: all options are open.
inline Recipe kv_recipe(uint64_t seed) { return {nullptr, "kv", seed, KvOptions()}; }

}  // namespace mneme::sim
