// The oracles that watch a kv run beside KvOracle. Each is described in its file.
#pragma once

#include "sim/store/faults/faults.h"
#include "sim/store/oracles/oracle.h"

namespace mneme::sim {

PartPtr make_availability(KvFaults& faults);
// `largest_value` is the size of the plan's largest value, in bytes.
PartPtr make_bounds(KvCluster& cluster, KvOracle& oracle, uint64_t largest_value);
PartPtr make_catch_up_watch(KvCluster& cluster, KvOracle& oracle);
PartPtr make_claims(KvCluster& cluster, KvOracle& oracle);
PartPtr make_costs(KvCluster& cluster);
PartPtr make_commit_record_watch(KvCluster& cluster);
PartPtr make_account_watch(KvCluster& cluster);
PartPtr make_eviction_spec(KvCluster& cluster, KvOracle& oracle);
PartPtr make_fairness(KvFaults& faults, KvOracle& oracle);
PartPtr make_feed_watch(KvCluster& cluster, KvOracle& oracle);
PartPtr make_forward_watch(KvCluster& cluster, KvOracle& oracle);
PartPtr make_key_tracer(KvCluster& cluster, KvOracle& oracle);
PartPtr make_monitor(KvCluster& cluster);
// `has_trouble` tells whether a fault lasts, or a node is down.
PartPtr make_neighbours(KvCluster& cluster, std::function<bool()> has_trouble);
PartPtr make_reshard_spec(KvCluster& cluster, KvOracle& oracle);
PartPtr make_targets(KvCluster& cluster, KvOracle& oracle);
PartPtr make_upgrade(KvCluster& cluster);
PartPtr make_wiretap(KvCluster& cluster);

// See claims/recount.cc. `items` counts the items that recount() has looked at.
struct Recounted {
  std::optional<Finding> finding;
  size_t items;
};
Recounted recount(const node::Server& node, bool is_at_rest);

}  // namespace mneme::sim
