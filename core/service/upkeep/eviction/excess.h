// How much data the cluster must evict, and from which shards. Pure.
//
// Two bounds apply. Eviction::max_data bounds the sum of all shards, however unequal these are. And a shard must shrink
// while the disks of a majority of its voters are crowded, because it could not take writes without them.
#pragma once

#include <map>
#include <set>

#include "core/base/time.h"
#include "core/shard/map.h"

namespace mneme::node {

// The sizes that the nodes have reported.
struct DataSizes {
  struct OfShard {
    uint64_t bytes = 0;  // Counted like kv::Totals::bytes.
    uint64_t keys = 0;
    uint64_t expiring = 0;

    bool operator==(const OfShard&) const = default;
  };

  std::map<GroupId, OfShard> shards;    // Only shards that have a leader.
  std::map<NodeId, uint32_t> crowding;  // see DiskUse

  uint64_t bytes() const;
};

// The disk use of one node, in bytes.
struct DiskUse {
  uint64_t live = 0;  // The space that the keys of the node's replicas would take without garbage.
  // The space for sorted files, including all existing ones, so files that a backup has pinned do not reduce it.
  uint64_t room = 0;

  // The parts per million of its data that the node should lose.
  uint32_t crowding() const;
};

// The bytes that a disk has for the node, without the times in which another program takes them only briefly.
//
// Eviction cannot be undone, and such a program would also take the room that eviction frees. So a loss of capacity
// counts only after half a minute, and then by one percent a second. Meanwhile a full disk refuses writes.
class LastingCapacity {
 public:
  explicit LastingCapacity(Duration election_timeout) : timeout_(election_timeout) {}

  uint64_t note(uint64_t bytes, Instant now);  // returns the lasting capacity, which is at least `bytes`

 private:
  const Duration timeout_;
  uint64_t bytes_ = 0;
  Instant falls_at_;  // When the capacity falls by the next percent.
};

struct Excess {
  uint64_t bytes = 0;
  std::set<GroupId> shards;  // The shards whose keys may be evicted.
};

[[nodiscard]] Excess excess_of(const shard::Map& map, const DataSizes& sizes);

}  // namespace mneme::node
