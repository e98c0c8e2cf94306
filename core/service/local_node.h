// This node, as all layers of core/service see it: the parts below them, and facts about its cluster.
#pragma once

#include <string_view>

#include "core/cluster/appearance.h"
#include "core/cluster/config.h"
#include "core/cluster/identity.h"
#include "core/cluster/map_cache.h"
#include "core/env/env.h"
#include "core/replica/disk/disk_reserve.h"
#include "core/replica/replica_table.h"
#include "core/service/topology.h"
#include "core/transport/peers.h"

namespace mneme::node {

// The error for a command that a node cannot execute while it starts.
inline constexpr std::string_view kStarting = "LOADING the node is starting, or its cluster is being formed";

struct LocalNode {
  Env& env;
  const Config& config;
  const Identity& identity;
  MapCache& map;  // version 0: the node has no shard map yet
  replica::ReplicaTable& replicas;
  replica::Storage& storage;
  replica::DiskReserve& reserve;
  Peers& peers;
  bool ready = false;  // While false, the replicas are not open, so data commands get kStarting.

  // The shard map for cluster clients. Null while there is no map yet, or if they need none because there is one node
  // with one shard.
  const shard::Map* shards() const {
    return map.map().nodes().size() > 1 || map.map().shards().size() > 2 ? &map.map() : nullptr;
  }
  size_t data_shards() const { return map.map().data_shards(); }
  // The node's own flag applies at once, so its first clients can select the databases that the operator has asked for.
  size_t databases() const { return std::max(map.map().settings().databases, config.databases); }
  bool appears_standalone() const { return node::appears_standalone(config, map.map()); }
  // Whether to tell clients that this is a cluster. A node that starts for the first time has no map yet, but must not
  // deny a cluster that it may be about to enter: clients would believe it and give up.
  bool clustered() const {
    if (appears_standalone()) return false;
    if (map.version() != 0) return shards() != nullptr;
    const size_t founders = std::max(config.cluster.size(), config.founders.size());
    if (founders == 0 && !config.join.empty()) return true;
    return config.shards > 1 || (founders > 1 && appearance_of(config) == shard::Appearance::kCluster);
  }
  // The topology that cluster clients are shown. shards() must not be null. For `replicas`, see Topology.
  Topology topology(bool replicas = false) const {
    return {*shards(), identity.node, [this](NodeId node) { return peers.liveness.seems_alive(node); }, replicas};
  }
};

}  // namespace mneme::node
