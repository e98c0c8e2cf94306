// The ways in which a running node is sick. Each node finds its own (sickness.h), and tells them in its pings.
#pragma once

#include <cstdint>

namespace mneme::node {

struct Symptoms {
  bool disk_stalled = false;  // a call to the disk has been pending for an election timeout
  bool log_full = false;      // the log finds no room for its next records
  bool disk_full = false;     // the disk has only the room left that the log, flushes and compaction need
  bool disk_slow = false;     // reads or syncs of the log keep taking long, or the disk has stalled lately
  bool starved = false;       // the node's timers keep firing late
  uint8_t cut_links = 0;      // peers that the node does not reach, although one of its neighbours does
  // Lately a timer was late, or committed entries have waited for long. That is no sickness, because a costly unit
  // delays all replicas. But if the node became a leader now, clients would wait until it has caught up.
  bool lagging = false;

  // True if the node's replicas cannot store or apply entries, so they are of as little use as those of a dead node.
  bool is_disabled() const { return disk_stalled || log_full; }
  // Orders nodes by how badly they would lead; 0: healthy. A cut link stops some clients, so it weighs more than a
  // symptom that only delays them.
  uint32_t severity() const {
    constexpr uint32_t kDisabled = 1024;
    return is_disabled() ? kDisabled : 2 * uint32_t{cut_links} + (disk_full || disk_slow || starved ? 1 : 0);
  }
  bool operator==(const Symptoms&) const = default;
};

}  // namespace mneme::node
