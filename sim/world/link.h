// The state of one direction between two machines: its faults, and when it can send the next byte. All connections
// between the two machines share it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "sim/world/event.h"
#include "sim/world/fate.h"

namespace mneme::sim {

// Bandwidths are in bytes per second; 0 means no limit.
struct Link {
  WorldTime blocked_until = 0;               // segments are lost and retransmitted
  WorldTime clogged_until = 0;               // segments are delayed
  WorldTime slow_until = 0;                  // latencies and bandwidth are those of the next two fields
  uint32_t slow_factor = 1;                  // multiplies latencies
  uint64_t slow_bandwidth = 0;               // 0: the usual bandwidth
  WorldTime busy_until = 0;                  // when the last byte passed to transmit() has left
  std::vector<uint64_t> connections;         // ids of open ones, and of closed ones whose place is free
  TimedCount connects{TimedCount::kRarely};  // attempted

  // Queues `bytes` behind all earlier ones. Returns when the last of them has left; latency comes on top.
  WorldTime transmit(WorldTime now, size_t bytes, uint64_t bandwidth);
  int64_t slowed(WorldTime now, int64_t latency) const { return now < slow_until ? latency * slow_factor : latency; }
};

}  // namespace mneme::sim
