// Lets a kv run use nodes that run outside of the simulator's process, such as the real `mneme node`.
//
// The oracles see nothing of such nodes, so only the checks of a black box apply (oracles/verdict.h).
#pragma once

#include "core/node/node.h"
#include "sim/run/run.h"
#include "sim/world/machine.h"

namespace mneme::sim {

// Has the contract of node::run_node(). It must enforce Config::max_descriptors itself.
using ExternalNode = std::function<Result<void>(Env&, Machine&, const node::Config&, node::Ending&)>;

// As run_kv() in sim/store/run.h.
Result<RunResult> run_kv_with(const ExternalNode& node, const Recipe& recipe, const RunHooks& hooks);

}  // namespace mneme::sim
