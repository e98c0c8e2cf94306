// A stable sort during which a unit in the slow lane can pause (core/kv/costs/meter.h).
#pragma once

#include <algorithm>
#include <vector>

#include "core/kv/costs/meter.h"
#include "core/kv/costs/work.h"

namespace mneme::kv {

// The number of comparisons differs between standard libraries, so the meter does not count them. Instead the function
// sorts short stretches, merges them pairwise, and charges each of these steps by its length.
template <class Item, class Less>
void sort_in_steps(std::vector<Item>& items, Meter& meter, Less less) {
  constexpr size_t kStretch = 16;
  const auto at = [&](size_t rank) { return items.begin() + static_cast<ptrdiff_t>(std::min(rank, items.size())); };
  for (size_t length = kStretch; length == kStretch || length / 2 < items.size(); length *= 2) {
    for (size_t begin = 0; begin < items.size(); begin += length) {
      meter.spend_unpriced(work_of_merging(static_cast<size_t>(at(begin + length) - at(begin))));
      meter.check();
      if (length == kStretch)
        std::stable_sort(at(begin), at(begin + length), less);
      else
        std::inplace_merge(at(begin), at(begin + length / 2), at(begin + length), less);
    }
  }
}

}  // namespace mneme::kv
