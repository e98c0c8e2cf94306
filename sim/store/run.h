// Simulates the store: a cluster of nodes, its clients and its operators, under faults.
//
// When the faults end, the cluster is healed and examined (oracles/audit/audit.cc).
#pragma once

#include "sim/run/run.h"
#include "sim/store/cluster/cluster.h"
#include "sim/store/faults/swarm.h"

namespace mneme::sim {

// kInvalid: the options contradict each other.
Result<RunResult> run_kv(const Recipe& recipe, const RunHooks& hooks);
// The same with other nodes. Only the checks of a black box apply.
Result<RunResult> run_kv_with(const ExternalNode& node, const Recipe& recipe, const RunHooks& hooks);

// A recipe for tests: all options are open.
inline Recipe kv_recipe(uint64_t seed) { return {nullptr, "kv", seed, KvOptions()}; }

}  // namespace mneme::sim
