// The table's functions for whole databases (core/kv/spaces.h).
#include "core/kv/table/table.h"
#include "core/kv/work.h"

namespace mneme::kv {

Table::Contents::Contents(Cache& cache)
    : heap(cache.heap()), lineage(++cache.lineages_), changes(4 * cache.tuning().unsealed_bytes) {}

Table::Contents::~Contents() {
  for (Keyspace& keyspace : keyspaces)
    if (keyspace.slots) heap.discard(std::move(keyspace.slots));
}

Table::Keyspace& Table::Contents::make(Space space) {
  const size_t place = place_of_space(space);
  if (place >= keyspaces.size()) keyspaces.resize(place + 1);
  if (!keyspaces[place].slots) keyspaces[place] = {space, std::make_unique<Slots>(heap)};
  return keyspaces[place];
}

Slot& Table::Contents::add(Space space, uint16_t slot_number, const Totals& change) {
  Keyspace& keyspace = make(space);
  Slot& slot = keyspace.slots->make(slot_number);
  slot.totals += change;
  keyspace.totals += change;
  totals += change;
  return slot;
}

Totals Table::totals_of_database(uint8_t number) const {
  const Keyspace* keyspace = contents_->find(spaces()[number]);
  return keyspace != nullptr ? keyspace->totals : Totals();
}

std::vector<SlotTotals> Table::slot_totals() const {
  std::vector<SlotTotals> all;
  for (size_t number = 0; number < limits::kDatabases; ++number)
    if (const Keyspace* keyspace = contents_->find(spaces()[number]))
      keyspace->slots->for_each([&](uint16_t at, const Slot& slot) {
        if (slot.totals != Totals()) all.push_back({static_cast<uint8_t>(number), at, slot.totals});
      });
  return all;
}

// Odd factors lose no bits, and that of database 0 is 1, as in the checkpoints of earlier releases.
uint64_t Table::digest() const {
  uint64_t sum = restore_mark.digest();
  for (const Keyspace& keyspace : contents_->keyspaces) {
    const uint64_t number = spaces().database_of(keyspace.space);
    sum += (2 * number + 1) * keyspace.totals.digest;
  }
  return sum;
}

Table::Replaced& Table::begin_replacing() {
  constexpr size_t kSlotsBytes = 32 * limits::kKiB;  // about an empty table of slots
  meter.spend(work_of_keeping(kSlotsBytes));
  meter.hold(kSlotsBytes);
  steps_.push_back({.what = Step::What::kDatabases, .entries = contents_->changes.entry_count()});
  return replaced_.emplace_back(Replaced{.spaces = spaces(), .swapped = watch_history_.swapped});
}

Table::Contents& Table::committed() const {
  for (const Replaced& replaced : replaced_)
    if (replaced.contents) return *replaced.contents;
  return *contents_;
}

void Table::clear() {
  if (has_missed()) return;
  Replaced& replaced = begin_replacing();
  replaced.contents = std::exchange(contents_, std::make_unique<Contents>(*cache_));
}

void Table::clear_database() {
  const uint64_t keys = totals_of_database(database).keys;
  if (keys == totals().keys) return clear();  // frees the files without a compaction
  if (keys == 0 || has_missed()) return;
  Contents& contents = *contents_;
  const Space space = contents.spaces[database];
  Replaced& replaced = begin_replacing();
  replaced.keyspace = std::exchange(contents.make(space), {});
  replaced.keyspace.slots->for_each([&](uint16_t, const Slot& slot) { replaced.resident_keys += slot.resident_keys; });
  replaced.expiries =
      contents.expiries.take_if([space](const ExpiryWindow::Item& item) { return item.space == space; });
  contents.totals -= replaced.keyspace.totals;
  contents.resident_keys -= replaced.resident_keys;
  contents.spaces[database] += limits::kDatabases;
}

void Table::swap_databases(uint8_t a, uint8_t b) {
  if (a == b || has_missed()) return;
  begin_replacing();
  std::swap(contents_->spaces[a], contents_->spaces[b]);
  watch_history_.swapped = entry_index();
}

void Table::undo_replacing() {
  Replaced& replaced = replaced_.back();
  if (replaced.contents) contents_ = std::move(replaced.contents);
  contents_->spaces = replaced.spaces;
  watch_history_.swapped = replaced.swapped;
  if (replaced.keyspace.slots) {
    if (meter.lane() != nullptr) replaced.keyspace.slots->mark_all();  // a flush may have ended meanwhile
    contents_->totals += replaced.keyspace.totals;
    contents_->resident_keys += replaced.resident_keys;
    contents_->expiries.items.merge(replaced.expiries);
    std::swap(contents_->keyspaces[place_of_space(replaced.keyspace.space)], replaced.keyspace);
  }
  replaced_.pop_back();
}

void Table::commit_replacing() {
  for (Replaced& replaced : std::exchange(replaced_, {})) {
    if (replaced.contents) restore_mark = {.attempt = restore_mark.attempt};
    if (!replaced.keyspace.slots) continue;
    seal();  // the changes point to records of the space
    heap_.discard(std::move(replaced.keyspace.slots));
  }
}

}  // namespace mneme::kv
