// What WATCH must know beyond the versions of the keys that exist.
//
// A key that is absent at WATCH and at EXEC may have existed in between, and a deleted key has no version. So a table
// remembers the keys that it has created last. If it has created more since the WATCH, the key counts as changed.
#pragma once

#include <cstdint>
#include <vector>

#include "core/store/ids.h"

namespace mneme::kv {

struct WatchHistory {
  struct Creation {
    LogIndex index;
    uint32_t hash;  // the lower half of hash_of_key() plus the database
  };

  std::vector<Creation> ring;
  size_t oldest = 0;  // An index into `ring`.
  LogIndex swapped;   // The log index of the last SWAPDB.

  const Creation& nth(size_t age_rank) const { return ring[(oldest + age_rank) % ring.size()]; }

  // `capacity` is Tuning::remembered_creations.
  void note_creation(LogIndex index, uint64_t key_hash, size_t capacity) {
    const Creation creation{index, static_cast<uint32_t>(key_hash)};
    if (ring.size() < capacity) return ring.push_back(creation);
    ring[oldest] = creation;
    oldest = (oldest + 1) % capacity;
  }

  bool may_be_created_after(LogIndex index, uint64_t key_hash, size_t capacity) const {
    for (size_t rank = ring.size(); rank-- > 0;) {
      if (nth(rank).index <= index) return false;
      if (nth(rank).hash == static_cast<uint32_t>(key_hash)) return true;
    }
    return ring.size() == capacity;
  }
};

}  // namespace mneme::kv
