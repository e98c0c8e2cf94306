// The records and totals of a table, by slot. A split hands over whole slots, so it touches no record.
//
// Slots are allocated in small pages when they are first used, because a node may have thousands of nearly empty
// tables.
#pragma once

#include <array>
#include <memory>
#include <vector>

#include "core/base/hash.h"
#include "core/kv/stored/totals.h"
#include "core/kv/table/record_map.h"

namespace mneme::kv {

struct Slot {
  RecordMap records;
  uint64_t resident_keys = 0;  // records that are not absent
  Totals totals;

  // All keys of the slot are in memory, so a key without a record is absent.
  bool is_resident() const { return resident_keys == totals.keys; }
};

class Slots final : public Garbage {
 public:
  explicit Slots(Heap& heap) : heap_(heap) {}
  ~Slots() override;
  Slots(const Slots&) = delete;
  Slots& operator=(const Slots&) = delete;

  // If this returns null, the slot has no key and no record.
  Slot* find(size_t slot) const {
    Page* page = slot / kPageSlots < pages_.size() ? pages_[slot / kPageSlots].get() : nullptr;
    return page != nullptr ? &(*page)[slot % kPageSlots] : nullptr;
  }
  Slot& make(size_t slot);
  // Returns the first slot from `slot` on for which find() is not null, or kSlots.
  size_t next(size_t slot) const;
  // Calls fn(number, slot) for each slot for which find() is not null.
  template <class Fn>
  void for_each(Fn fn) const {
    for (size_t slot = next(0); slot < kSlots; slot = next(slot + 1)) fn(static_cast<uint16_t>(slot), *find(slot));
  }
  // Moves the slots from `at` on to `to`, which must be empty.
  void split(size_t at, Slots& to);

  // Slots that may have something to evict. Eviction looks only at those, because a small cache has mostly dirty
  // records.
  void mark(size_t slot) { marks_[slot / 64] |= uint64_t{1} << slot % 64; }
  void unmark(size_t slot) { marks_[slot / 64] &= ~(uint64_t{1} << slot % 64); }
  void mark_all();
  size_t next_marked(size_t slot) const;  // Returns kSlots if there is none.

  bool free_some(ptrdiff_t& work) override;

 private:
  static constexpr size_t kPageSlots = 8;
  using Page = std::array<Slot, kPageSlots>;

  Heap& heap_;
  std::vector<std::unique_ptr<Page>> pages_;
  std::vector<uint64_t> marks_;  // a bit for each slot of pages_
  size_t freed_slot_ = 0;        // free_some() has freed the slots before this one.
  size_t freed_part_ = 0;        // The number of parts of freed_slot_ that are freed.
};

}  // namespace mneme::kv
