// Starts a node whose shard map has a cluster version below kLeastPeerClusterVersion. That happens if the cluster was
// stopped for its upgrade, or if an older release has created the data directories of its founders.
//
//   TRY(listen_for_old_peers(local));          // before any file is converted
//   ...                                        // opens the replicas
//   TRY(raise_old_map(local, reconciler));     // before clients are served
//
// Both suspend, and return at once if the map is recent. They fail with kUnsupported if --cluster-version holds a
// peer below that version. A node of an older release cannot connect (core/protocol/handshake.h), so it is silent.
#pragma once

#include "core/control/reconciler.h"
#include "core/service/local_node.h"

namespace mneme::node {

[[nodiscard]] inline bool is_old(const shard::Map& map) { return map.cluster_version() < kLeastPeerClusterVersion; }

// Waits for the pings of the other nodes. A silent node counts as stopped, so a lost node does not block the upgrade.
// If that node returns with a lower --cluster-version, it finds the raised version and exits.
Result<void> listen_for_old_peers(const LocalNode& local);
// Raises the cluster version to kLeastPeerClusterVersion. Needs a quorum of the meta group. A lower
// Config::cluster_version, which only tests set, stops the map at that version, and the function never returns.
Result<void> raise_old_map(const LocalNode& local, Reconciler& reconciler);

}  // namespace mneme::node
