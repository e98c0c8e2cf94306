// The first shards of a layout: those of a new cluster, and those that a reshard stages.
#pragma once

#include <span>
#include <vector>

#include "core/shard/command.h"

namespace mneme::shard {

// Orders the nodes so that neighbours are in different racks as far as possible: first one node of each rack, then a
// second node of each rack, and so on.
[[nodiscard]] std::vector<NodeId> across_racks(const std::vector<Founder>& nodes);

struct FirstShards {
  std::span<const NodeId> circle;  // from across_racks()
  size_t copies = 0;               // The replication factor; at most circle.size().
  size_t shards = 0;               // The number of data shards, which get equally many slots.
  Epoch epoch;

  // `place` counts the data shards from 1. With 0, makes a group without slots.
  [[nodiscard]] Shard make(size_t place, GroupId group) const;
};

}  // namespace mneme::shard
