// Starts a node whose shard map has a cluster version below kLeastPeerClusterVersion. Such a map is of a cluster that
// was stopped for its upgrade, or whose founders have the last release.
//
//   TRY(listen_for_old_peers(local));          // before any file is converted
//   ...                                        // opens the replicas
//   TRY(raise_old_map(local, reconciler));     // before clients are served
//
// Both suspend, and return at once if the map is recent. kUnsupported: a peer runs an older release.
#pragma once

#include "core/control/reconciler.h"
#include "core/service/local_node.h"

namespace mneme::node {

[[nodiscard]] inline bool is_old(const shard::Map& map) { return map.cluster_version() < kLeastPeerClusterVersion; }

// Waits for the pings of the other nodes. One that stays silent counts as stopped, so a lost node holds nothing back.
// If it returns with an older release, it finds the raised version and exits.
Result<void> listen_for_old_peers(const LocalNode& local);
// Needs a quorum of the meta group.
Result<void> raise_old_map(const LocalNode& local, Reconciler& reconciler);

}  // namespace mneme::node
