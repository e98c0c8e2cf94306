// Compares what a node shows to cluster clients with its own shard map and with the nodes that it considers alive:
// CLUSTER SLOTS, SHARDS, NODES and INFO, and the targets of MOVED. The comparison holds at any moment, so it also
// judges dead leaders, joining nodes and joint configurations, which a healed cluster does not have.
#pragma once

#include "core/service/topology.h"

namespace mneme::sim {

// Whether most voters count, in both halves of a joint configuration.
bool has_majority(const shard::Shard& shard, const std::function<bool(NodeId)>& counts);

// kCorrupt names the reply that differs.
Result<void> check_slot_views(const node::Topology& topology);

}  // namespace mneme::sim
