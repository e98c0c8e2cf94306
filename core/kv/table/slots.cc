#include "core/kv/table/slots.h"

#include <algorithm>
#include <bit>
#include <limits>

#include "core/base/hash.h"

namespace mneme::kv {

Slots::~Slots() {
  ptrdiff_t work = std::numeric_limits<ptrdiff_t>::max();
  Slots::free_some(work);
}

Slot& Slots::make(size_t slot) {
  if (Slot* found = find(slot)) return *found;
  if (slot / kPageSlots >= pages_.size()) pages_.resize(slot / kPageSlots + 1);
  if (slot / 64 >= marks_.size()) marks_.resize(slot / 64 + 1);
  pages_[slot / kPageSlots] = std::make_unique<Page>();
  return *find(slot);
}

size_t Slots::next(size_t slot) const {
  for (size_t page = slot / kPageSlots; page < pages_.size(); ++page)
    if (pages_[page]) return std::max(slot, page * kPageSlots);
  return kSlots;
}

void Slots::split(size_t at, Slots& to) {
  for (size_t slot = next(at); slot < kSlots; slot = next(slot + 1)) std::swap(to.make(slot), *find(slot));
  pages_.resize(std::min(pages_.size(), (at + kPageSlots - 1) / kPageSlots));
  mark_all();
  to.mark_all();
}

void Slots::mark_all() {
  std::ranges::fill(marks_, 0);
  for (size_t slot = next(0); slot < kSlots; slot = next(slot + 1))
    if (find(slot)->records.size() > 0) mark(slot);
}

size_t Slots::next_marked(size_t slot) const {
  for (size_t word = slot / 64; word < marks_.size(); ++word) {
    const uint64_t bits = word == slot / 64 ? marks_[word] >> slot % 64 << slot % 64 : marks_[word];
    if (bits != 0) return word * 64 + static_cast<size_t>(std::countr_zero(bits));
  }
  return kSlots;
}

bool Slots::free_some(ptrdiff_t& work) {
  for (freed_slot_ = next(freed_slot_); freed_slot_ < kSlots; freed_slot_ = next(freed_slot_ + 1), freed_part_ = 0)
    for (RecordMap& records = find(freed_slot_)->records; freed_part_ < records.parts(); ++freed_part_) {
      if (work <= 0) return false;
      work -= static_cast<ptrdiff_t>(records.erase_if(heap_, freed_part_, [](const Record&) { return true; }));
    }
  return true;
}

}  // namespace mneme::kv
