// What WATCH must know beyond the versions of the keys that exist.
//
// A key that is absent at WATCH and at EXEC may have existed in between, and a deleted key has no version. So a table
// remembers the keys that it has created last. If it has created more since the WATCH, the key counts as changed.
#pragma once

#include <cstdint>
#include <vector>

#include "core/base/ids.h"
#include "core/base/limits.h"

namespace mneme::kv {

struct WatchHistory {
  struct Creation {
    LogIndex index;
    uint32_t hash;  // the lower half of hash_of_key() plus the database
  };

  std::vector<Creation> ring;
  size_t oldest = 0;  // place in `ring`
  LogIndex swapped;   // of the last SWAPDB

  const Creation& nth(size_t age_rank) const { return ring[(oldest + age_rank) % limits::kRememberedCreations]; }

  void note_creation(LogIndex index, uint64_t key_hash) {
    const Creation creation{index, static_cast<uint32_t>(key_hash)};
    if (ring.size() < limits::kRememberedCreations) return ring.push_back(creation);
    ring[oldest] = creation;
    oldest = (oldest + 1) % limits::kRememberedCreations;
  }

  bool may_be_created_after(LogIndex index, uint64_t key_hash) const {
    for (size_t rank = ring.size(); rank-- > 0;) {
      if (nth(rank).index <= index) return false;
      if (nth(rank).hash == static_cast<uint32_t>(key_hash)) return true;
    }
    return ring.size() == limits::kRememberedCreations;
  }
};

}  // namespace mneme::kv
