// Cuts a pipeline into waves, which take effect one after the other, and decides the way of each. Pure.
//
// A shard executes a batch in its order, so successive commands for one shard are one wave. Commands for several shards
// would overtake each other. They therefore share one commit, or one validated read, in sub-batches of a bounded size.
//
// A client may give up that order. Its batches for different shards then run at the same time, which still keeps the
// order of the commands on each key. Only a unit that may cross shards overlaps with nothing but its own batch.
#pragma once

#include <span>

#include "core/replica/request.h"
#include "core/shard/map.h"

namespace mneme::node {

using Requests = std::span<replica::Request* const>;

struct Wave {
  enum class Way : uint8_t {
    kBatches,        // one for each group
    kCommit,         // the coordinator locks keys or shards (core/service/transactions/coordinator.h)
    kValidatedRead,  // reads of several shards: read, then check that nothing has changed
    kScatter,        // each shard executes its part by itself (scatter.h)
    kScan,           // one shard after the other (scan.h)
  };

  Way way = Way::kBatches;
  size_t size = 0;  // The wave has this many requests from the front of the pipeline.
};

struct WaveRules {
  bool keeps_order = true;
  size_t sub_batch_units = 0;  // The max units that share a commit or a read. With 0 or 1, each unit goes alone.
  size_t sub_batch_bytes = 0;  // The max bytes of the requests that share a commit.
};

// Gives each request its slot. Call it again after a reshard.
void route(Requests requests, const shard::SlotRules& rules);

// `requests` are routed, and not empty.
[[nodiscard]] Wave next_wave(Requests requests, const shard::Map& map, const WaveRules& rules);
[[nodiscard]] Wave::Way way_of(Requests unit, const shard::Map& map);  // Judges by the keys that the unit names.

// The first request, or its whole transaction.
[[nodiscard]] Requests first_unit_of(Requests requests);
[[nodiscard]] inline GroupId group_of(const replica::Request& request, const shard::Map& map) {
  return request.group ? request.group : map.owner_of(request.slot);
}
// False if a command of the unit concerns all keys of a shard or slot, or none of them.
[[nodiscard]] bool is_about_single_keys(Requests unit);

}  // namespace mneme::node
