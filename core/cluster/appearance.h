// Whether a node presents itself as standalone or as a cluster, in INFO, HELLO and CLUSTER.
//
// This is a setting of the cluster, which a node's flags set at each start. The flags also hold for the node itself at
// once, because a client that gets the wrong answer in the first moments keeps it.
#pragma once

#include "core/cluster/config.h"
#include "core/shard/map.h"

namespace mneme::node {

// Returns kUndecided if the flags say nothing. Only cluster clients need Config::led_keyspace, so it implies kCluster.
inline shard::Appearance appearance_of(const Config& config) {
  if (config.appear.empty()) return config.led_keyspace ? shard::Appearance::kCluster : shard::Appearance::kUndecided;
  return config.appear == "standalone" ? shard::Appearance::kStandalone : shard::Appearance::kCluster;
}

inline bool appears_standalone(const Config& config, const shard::Map& map) {
  const shard::Appearance own = appearance_of(config);
  return (own != shard::Appearance::kUndecided ? own : map.settings().appearance) == shard::Appearance::kStandalone;
}

}  // namespace mneme::node
