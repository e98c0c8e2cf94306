#include "core/node/old_shard_map.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/cluster/incarnation.h"

namespace mneme::node {

namespace {

// Only tests set a lower Config::cluster_version, with which they make an old cluster.
uint32_t needed_version(const LocalNode& local) {
  return std::min(kLeastPeerClusterVersion, local.config.cluster_version);
}

Result<void> refuse_old_peers(const LocalNode& local) {
  for (const auto& [id, node] : local.map.map().nodes()) {
    const uint32_t version = local.peers.liveness.cluster_version_of(id);
    if (version == 0 || version >= needed_version(local) || node.state == shard::NodeState::kRemoved) continue;
    return fail(ErrorCode::kUnsupported,
                fmt::format("node {} agrees only to cluster version {}, and this release needs {}; restart all nodes "
                            "without --cluster-version, and upgrade them when the cluster version has risen",
                            id.value, version, kLeastPeerClusterVersion));
  }
  return {};
}

bool knows_all_peers(const LocalNode& local) {
  return std::ranges::all_of(local.map.map().nodes(), [&](const auto& entry) {
    const auto& [id, node] = entry;
    return id == local.identity.node || node.state == shard::NodeState::kRemoved ||
           local.peers.liveness.cluster_version_of(id) != 0 ||
           version_of(node.incarnation, kClusterVersion) >= kLeastPeerClusterVersion;
  });
}

}  // namespace

Result<void> listen_for_old_peers(const LocalNode& local) {
  if (!is_old(local.map.map())) return {};
  env::Clock& clock = local.env.clock;
  const Instant deadline = clock.now() + 3 * local.config.election_timeout;
  while (!knows_all_peers(local) && clock.now() < deadline)
    clock.sleep_for(local.env.scheduler, local.config.heartbeat_interval / 4);
  return refuse_old_peers(local);
}

Result<void> raise_old_map(const LocalNode& local, Reconciler& reconciler) {
  env::Clock& clock = local.env.clock;
  for (Instant warn_at = clock.now() + local.config.request_timeout; is_old(local.map.map());) {
    TRY(refuse_old_peers(local));
    const uint64_t version = local.map.version();
    (void)reconciler.tell({shard::RaiseClusterVersion{needed_version(local)}},
                          clock.now() + local.config.election_timeout);
    local.map.wait_for_change(version, clock.now() + local.config.heartbeat_interval);
    if (clock.now() < warn_at || !is_old(local.map.map())) continue;
    warn_at = kNever;
    env::log(local.env.trace, env::Level::kWarn, "node",
             "the cluster has version {}, so this node serves only when a majority has raised it; start the other "
             "nodes with this release",
             local.map.map().cluster_version());
  }
  return {};
}

}  // namespace mneme::node
