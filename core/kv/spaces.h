// A space is the number under which the keys of a database are stored.
//
// Database d begins with space d. FLUSHDB adds 16 to its space, so it writes nothing: readers ignore the entries of the
// old space, and compaction drops them. SWAPDB exchanges two spaces. The spaces in use always differ modulo 16.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <numeric>
#include <vector>

#include "core/base/hash.h"
#include "core/shard/slot_rules.h"
#include "core/shard/slot_set.h"
#include "core/store/limits.h"

namespace mneme::kv {

using Space = uint64_t;

constexpr size_t place_of_space(Space space) { return space % limits::kDatabases; }

// By database.
struct Spaces : std::array<Space, limits::kDatabases> {
  constexpr Spaces() : array() { std::iota(begin(), end(), Space{0}); }
  bool contains(Space space) const { return std::ranges::find(*this, space) != end(); }
  uint8_t database_of(Space space) const { return static_cast<uint8_t>(std::ranges::find(*this, space) - begin()); }
};

// Which keys of its runs belong to a shard. The runs may have others, from before a split or FLUSHDB.
struct Ownership {
  shard::SlotSet slots = shard::SlotSet::all();
  Spaces spaces;
  shard::SlotRules rules;
  std::vector<uint64_t> moved;  // sorted: the Generations that belong to the shard, whatever their home is

  bool is_everything() const { return slots.size() == kSlots && std::ranges::max(spaces) < limits::kDatabases; }
};

}  // namespace mneme::kv
