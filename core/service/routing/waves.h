// Decides which requests of a pipeline may be under way together.
//
// Batches for different shards run at the same time. That keeps the order of the commands on each key, unless a unit
// crosses shards. So a unit that may do so overlaps only with the commands in its own batch, whose shard defers them if
// it must. If the node appears standalone, the same holds for all commands, so a pipeline takes effect in its order.
//
// Pure.
#pragma once

#include <span>

#include "core/replica/request.h"
#include "core/shard/map.h"

namespace mneme::node {

using Requests = std::span<replica::Request* const>;

struct Wave {
  enum class Way : uint8_t {
    kBatches,          // one for each group
    kCoordinator,      // a unit with keys of several shards, or successive commands that share its commit
    kOptimisticReads,  // see optimistic_read.h
  };

  Way way = Way::kBatches;
  size_t size = 0;  // the first so many requests
};

// `requests` are routed, and not empty. `most_sharing`: how many may share a commit.
[[nodiscard]] Wave next_wave(Requests requests, const shard::Map& map, bool keeps_all_order, size_t most_sharing);

[[nodiscard]] Wave::Way way_of(Requests unit, const shard::Map& map);  // by its named keys
// The first request, or its whole transaction.
[[nodiscard]] Requests first_unit_of(Requests requests);
// False if a command of the unit concerns all keys of a shard or slot.
[[nodiscard]] bool can_cross_shards(Requests unit);

}  // namespace mneme::node
