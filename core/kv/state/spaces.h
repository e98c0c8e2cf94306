// A space is the number under which the keys of a database are stored.
//
// Database d begins with first_space(d), which is d for the first 16 databases. FLUSHDB adds 16 to its space, so it
// writes nothing: readers ignore the entries of the old space, and compaction drops them. SWAPDB exchanges two spaces.
// So the spaces in use always have different places.
//
//   bits 56..59  place / 16
//   bits  4..55  how often the database was flushed
//   bits  0..3   place % 16
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <vector>

#include "core/shard/slot_rules.h"
#include "core/shard/slot_set.h"
#include "core/store/limits.h"

namespace mneme::kv {

using Space = uint64_t;

inline constexpr unsigned kSpaceBankShift = 56;

// A space's *place*: the database that began with this space, or with the space from which flushes led to it.
constexpr uint8_t place_of_space(Space space) {
  return static_cast<uint8_t>((space >> kSpaceBankShift) * limits::kDatabases + space % limits::kDatabases);
}
constexpr Space first_space(size_t database) {
  return Space{database / limits::kDatabases} << kSpaceBankShift | database % limits::kDatabases;
}
constexpr bool is_first_space(Space space) { return space == first_space(place_of_space(space)); }
constexpr Space space_after_flush(Space space) { return space + limits::kDatabases; }

// The space of each database.
class Spaces {
 public:
  Spaces() { grow(limits::kDatabases); }

  Space operator[](size_t database) const { return database < size() ? spaces_[database] : first_space(database); }
  void set(size_t database, Space space) {
    if (database >= size()) grow(limits::kMaxDatabases);
    spaces_[database] = space;
  }
  // The databases from this number on have their first spaces.
  size_t size() const { return spaces_.size(); }

  bool contains(Space space) const { return (*this)[database_of(space)] == space; }
  // Meaningful only if contains(space).
  uint8_t database_of(Space space) const {
    const auto found = std::ranges::find(spaces_, space);
    return found != spaces_.end() ? static_cast<uint8_t>(found - spaces_.begin()) : place_of_space(space);
  }
  bool has_flushed() const { return !std::ranges::all_of(spaces_, is_first_space); }

 private:
  void grow(size_t databases) {
    while (size() < databases) spaces_.push_back(first_space(size()));
  }

  boost::container::small_vector<Space, limits::kDatabases> spaces_;
};

// Which keys of its runs belong to a shard. The runs may have others, from before a split or FLUSHDB.
struct Ownership {
  shard::SlotSet slots = shard::SlotSet::all();
  Spaces spaces;
  shard::SlotRules rules;
  std::vector<uint64_t> moved;  // sorted: the Generations that belong to the shard, whatever their home is

  bool is_everything() const { return slots.size() == kSlots && !spaces.has_flushed(); }
};

}  // namespace mneme::kv
