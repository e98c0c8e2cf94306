// The verdict on a kv run, from the oracles' findings and the clients' history.
#pragma once

#include <optional>

#include "sim/run/run.h"
#include "sim/store/clients/client.h"
#include "sim/store/cluster/nodes.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

// Fills in the verdict, property, summary and details of `result`. `finding`: the first one during the run, if any.
//
// With RunHooks::white_box a finding decides. Without it, only a finding that needs no knowledge of replicas counts
// (liveness, for instance), and only if the history is linearizable; otherwise the history's violation is reported.
void judge(const ClientHistory& log, KvOracle& oracle, const KvNodes& nodes, std::optional<Finding> finding,
           const RunHooks& hooks, RunResult& result);

}  // namespace mneme::sim
