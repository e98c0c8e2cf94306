// When this node has last used each key, and how often, for the policies of eviction (core/shard/eviction.h).
//
// The table knows keys only by their hashes, so it also covers keys that are not in memory. A key has one of eight
// cells in its bucket, and displaces the one that was used least recently. So a key without a cell is older than its
// neighbours. No replicated state: each node notes the writes that it applies and the reads that it serves.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "core/base/time.h"

namespace mneme::kv {

struct KeyUse {
  uint32_t idle_ticks = UINT32_MAX;  // since the last use; UINT32_MAX: none is known
  uint16_t count = 0;                // of uses; halves every kHalfLifeTicks

  bool operator==(const KeyUse&) const = default;
};

class AccessTimes {
 public:
  static constexpr Duration kTick = 10ms;
  static constexpr uint32_t kHalfLifeTicks = 5min / kTick;

  // Makes room for twice so many keys, within `most_bytes`. Keeps what it knows, unless it must shrink.
  void reserve(size_t keys, size_t most_bytes);
  void turn_off() { buckets_ = std::vector<Bucket>(); }
  // Time stands still between two calls.
  void set_time(Instant now) { tick_ = static_cast<uint32_t>(Duration(now.ns) / kTick); }

  void note(uint64_t key_hash) {
    if (!buckets_.empty()) note_in_bucket(key_hash);
  }
  KeyUse find(uint64_t key_hash) const;
  size_t bytes() const { return buckets_.size() * sizeof(Bucket); }

 private:
  struct Cell {
    uint32_t tick = 0;
    uint16_t tag = 0;
    uint16_t count = 0;  // 0: the cell is free
  };
  using Bucket = std::array<Cell, 8>;

  void note_in_bucket(uint64_t key_hash);
  size_t place_of(uint64_t key_hash) const { return (key_hash >> 16) & (buckets_.size() - 1); }
  KeyUse use_of(const Cell& cell) const;

  std::vector<Bucket> buckets_;  // none, or a power of two
  uint32_t tick_ = 0;
};

}  // namespace mneme::kv
