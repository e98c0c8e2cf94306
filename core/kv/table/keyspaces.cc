#include "core/kv/table/keyspaces.h"

#include <algorithm>
#include <utility>

namespace mneme::kv {

Keyspaces::~Keyspaces() {
  for (Keyspace& keyspace : keyspaces_)
    if (keyspace.slots) heap_->discard(std::move(keyspace.slots));
}

Record* Keyspaces::record_of(const HashedKey& key) const {
  const Slot* slot = find_slot(key.space, key.slot);
  return slot != nullptr ? slot->records.find(key.hash, key.key) : nullptr;
}

Keyspace& Keyspaces::make(Space space) {
  const size_t place = place_of_space(space);
  if (place >= keyspaces_.size()) keyspaces_.resize(place + 1);
  if (!keyspaces_[place].slots) keyspaces_[place] = {space, std::make_unique<Slots>(*heap_)};
  return keyspaces_[place];
}

Slot& Keyspaces::add(Space space, uint16_t slot_number, const Totals& change) {
  Keyspace& keyspace = make(space);
  Slot& slot = keyspace.slots->make(slot_number);
  slot.totals += change;
  keyspace.totals += change;
  totals_ += change;
  return slot;
}

void Keyspaces::note_generation(Space space, uint16_t slot, Generation from, Generation to) {
  std::multiset<MovedValue>& moved = make(space).moved;
  if (const auto old = moved.find({from, space, slot}); old != moved.end()) moved.erase(old);
  if (to.is_paged() && to.home() != slot) moved.insert({to, space, slot});
}

Keyspaces::Taken Keyspaces::take(Space space) {
  Taken taken{std::exchange(make(space), {})};
  taken.keyspace.slots->for_each([&](uint16_t, const Slot& slot) { taken.resident_keys += slot.resident_keys; });
  totals_ -= taken.keyspace.totals;
  resident_keys_ -= taken.resident_keys;
  return taken;
}

void Keyspaces::put_back(Taken taken) {
  totals_ += taken.keyspace.totals;
  resident_keys_ += taken.resident_keys;
  std::swap(keyspaces_[place_of_space(taken.keyspace.space)], taken.keyspace);
}

void Keyspaces::split(uint16_t at, Keyspaces& to) {
  to.spaces = spaces;
  for (Keyspace& from : keyspaces_) {
    if (!from.slots) continue;
    Keyspace& moved = to.make(from.space);
    from.slots->split(at, *moved.slots);
    for (const MovedValue& value : std::exchange(from.moved, {})) (value.slot >= at ? moved : from).moved.insert(value);
    moved.slots->for_each([&](uint16_t, const Slot& slot) {
      moved.totals += slot.totals;
      to.resident_keys_ += slot.resident_keys;
    });
    from.totals -= moved.totals;
    to.totals_ += moved.totals;
  }
  totals_ -= to.totals_;
  resident_keys_ -= to.resident_keys_;
}

Totals totals_of_database(const Keyspaces& keys, uint8_t number) {
  const Keyspace* keyspace = keys.find(keys.spaces[number]);
  return keyspace != nullptr ? keyspace->totals : Totals();
}

std::vector<MovedValue> moved_values(const Keyspaces& keys) {
  std::vector<MovedValue> all;
  for (const Keyspace& keyspace : keys.all()) all.insert(all.end(), keyspace.moved.begin(), keyspace.moved.end());
  std::ranges::sort(all);
  return all;
}

std::vector<SlotTotals> totals_by_slot(const Keyspaces& keys) {
  const auto for_each_used = [&](const auto& visitor) {
    for (size_t number = 0; number < limits::kMaxDatabases; ++number)
      if (const Keyspace* keyspace = keys.find(keys.spaces[number]))
        keyspace->slots->for_each([&](uint16_t at, const Slot& slot) {
          if (slot.totals != Totals()) visitor(SlotTotals{static_cast<uint8_t>(number), at, slot.totals});
        });
  };
  size_t count = 0;
  for_each_used([&](const SlotTotals&) { ++count; });
  std::vector<SlotTotals> all;
  all.reserve(count);
  for_each_used([&](const SlotTotals& one) { all.push_back(one); });
  return all;
}

std::optional<uint16_t> middle_slot(const Keyspaces& keys, const shard::SlotSet& slots) {
  if (slots.size() < 2) return std::nullopt;
  // Each slot counts one byte more than it has, so a shard without data is also split in the middle.
  const uint64_t total = keys.totals().bytes + slots.size();
  std::optional<uint16_t> middle;
  uint64_t least = UINT64_MAX;
  uint64_t below = 0;
  for (const shard::SlotRange range : slots.ranges()) {
    for (uint16_t number = range.begin; number < range.end; ++number) {
      const uint64_t apart = std::max(2 * below, total) - std::min(2 * below, total);
      if (below > 0 && apart < least) {
        least = apart;
        middle = number;
      }
      ++below;
      for (const Keyspace& keyspace : keys.all())
        if (const Slot* slot = keyspace.slots ? keyspace.slots->find(number) : nullptr) below += slot->totals.bytes;
    }
  }
  return middle;
}

}  // namespace mneme::kv
