// The parts of paged values that a unit has been charged for (core/kv/table/pager.h). Each counts once.
//
// A unit may look up millions of ids, so this is a hash table without an allocation for each id.
#pragma once

#include <cstdint>
#include <utility>
#include <vector>

namespace mneme::kv {

class PageAccount {
 public:
  uint64_t lookups = 0;
  uint64_t passes = 0;

  // `id` is a hash. Returns false if it was added before.
  bool add(uint64_t id, uint64_t bytes) {
    if (2 * size_ >= ids_.size()) {
      const std::vector<uint64_t> old_ids =
          std::exchange(ids_, std::vector<uint64_t>(ids_.empty() ? 64 : 2 * ids_.size()));
      for (const uint64_t old : old_ids)
        if (old != 0) place_of(old) = old;
    }
    uint64_t& place = place_of(id | 1);
    if (place != 0) return false;
    place = id | 1;
    ++size_;
    bytes_ += bytes;
    return true;
  }
  uint64_t bytes() const { return bytes_; }
  void clear() {
    lookups = passes = 0;
    if (size_ > 0) *this = PageAccount();
  }

 private:
  uint64_t& place_of(uint64_t id) {
    for (size_t at = id >> 1;; ++at)
      if (uint64_t& place = ids_[at & (ids_.size() - 1)]; place == 0 || place == id) return place;
  }

  std::vector<uint64_t> ids_;  // Each id has its lowest bit set, so 0 marks a free place.
  size_t size_ = 0;
  uint64_t bytes_ = 0;
};

}  // namespace mneme::kv
