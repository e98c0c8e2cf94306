// Checks that a healed cluster does what its operator asks for (property "operations").
//
// During faults any operation may be refused or abandoned, so a cluster that refuses all of them would pass. Here each
// kind must succeed, as far as the cluster has nodes for it. An attempt that fails is repeated for a while,
// because the planner may be in its way. While an operation is pending, and at the end, no key may be missing.
//
//   TRY(load_bulk_keys(player, options));
//   TRY(audit_operations(player, options, nodes, cluster, map));
//
// Both suspend. An error says what has failed.
#pragma once

#include "sim/store/clients/player.h"

namespace mneme::sim {

// Writes as many keys as the option `bulk_keys` says.
Result<void> load_bulk_keys(KvPlayer& player, const Options& options);
// Transfers, splits, moves and adds. If all nodes are up, also removes and drains. `map`: as the meta group's log gives
// it; changes during the call.
Result<void> audit_operations(KvPlayer& player, const Options& options, const KvNodes& nodes, const KvCluster& cluster,
                              const shard::Map& map);

}  // namespace mneme::sim
