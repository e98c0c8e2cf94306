// The records that a table has in memory, and the totals of all its keys, by space (core/kv/state/spaces.h) and slot.
//
// Totals and resident keys are counted for each slot, and summed up. Change them only through this class; otherwise the
// sums are wrong.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "core/kv/state/spaces.h"
#include "core/kv/stored/summary.h"
#include "core/kv/table/slots.h"
#include "core/shard/slot_set.h"

namespace mneme::kv {

// A key with the numbers by which its record is found.
struct HashedKey {
  HashedKey(std::string_view text, Space space, const shard::SlotRules& rules)
      : key(text), space(space), hash(hash_of_key(text)), slot(rules.slot_of(text)) {}

  std::string_view key;
  Space space;
  uint64_t hash;
  uint16_t slot;
};

// The keys of one space.
struct Keyspace {
  Space space = 0;
  std::unique_ptr<Slots> slots;     // Null if the space is not used yet.
  Totals totals;                    // the sum over the slots
  std::multiset<MovedValue> moved;  // A multiset, because during a RENAME two keys have the same value.
};

class Keyspaces {
 public:
  explicit Keyspaces(Heap& heap) : heap_(&heap) {}
  ~Keyspaces();  // leaves the records to the heap, as garbage
  Keyspaces(Keyspaces&&) noexcept = default;
  Keyspaces& operator=(Keyspaces&&) noexcept = default;

  Spaces spaces;

  const Totals& totals() const { return totals_; }
  uint64_t resident_keys() const { return resident_keys_; }
  bool is_resident() const { return resident_keys_ == totals_.keys; }

  // Indexed by place_of_space(), up to the last one in use.
  std::span<const Keyspace> all() const { return keyspaces_; }
  // These three return null if there is none, or if no database has that space any more.
  const Keyspace* find(Space space) const {
    const size_t place = place_of_space(space);
    if (place >= keyspaces_.size()) return nullptr;
    return keyspaces_[place].slots && keyspaces_[place].space == space ? &keyspaces_[place] : nullptr;
  }
  Slot* find_slot(Space space, uint16_t slot) const {
    const Keyspace* keyspace = find(space);
    return keyspace != nullptr ? keyspace->slots->find(slot) : nullptr;
  }
  Record* record_of(const HashedKey& key) const;

  // Adds to the totals of a slot, which is made if necessary. A database must have `space`.
  Slot& add(Space space, uint16_t slot_number, const Totals& change);
  void add_resident(Slot& slot, int64_t keys) {
    slot.resident_keys += static_cast<uint64_t>(keys);
    resident_keys_ += static_cast<uint64_t>(keys);
  }
  // Notes that the key's slot may have something to evict. The slot must exist.
  void mark(const HashedKey& key) { find(key.space)->slots->mark(key.slot); }

  // Notes that a key of the slot has got the generation `to` instead of `from`. The slot must exist.
  void note_generation(Space space, uint16_t slot, Generation from, Generation to);

  // take() removes all keys of a space, and put_back() reverses that.
  struct Taken {
    Keyspace keyspace;
    uint64_t resident_keys = 0;
  };
  Taken take(Space space);
  void put_back(Taken taken);
  // Moves the slots from `at` on to `to`, which must be new.
  void split(uint16_t at, Keyspaces& to);

 private:
  Keyspace& make(Space space);

  Heap* heap_;
  std::vector<Keyspace> keyspaces_;
  Totals totals_;
  uint64_t resident_keys_ = 0;
};

Totals totals_of_database(const Keyspaces& keys, uint8_t number);
std::vector<MovedValue> moved_values(const Keyspaces& keys);    // sorted
std::vector<SlotTotals> totals_by_slot(const Keyspaces& keys);  // In the form of Summary::slot_totals.
// The slot at which a split gives two shards of about equal bytes; nothing if `slots` has fewer than two.
std::optional<uint16_t> middle_slot(const Keyspaces& keys, const shard::SlotSet& slots);

}  // namespace mneme::kv
