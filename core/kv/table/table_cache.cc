// The table's functions as a cache: what it has in memory, adding keys from the files, and eviction.
#include "core/base/store_probes.h"
#include "core/kv/stored/demand.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"
#include "core/kv/work.h"

namespace mneme::kv {

Record* Table::record_of(const HashedKey& key) const {
  const Slot* slot = contents_->find_slot(key.space, key.slot);
  return slot != nullptr ? slot->records.find(key.hash, key.key) : nullptr;
}

bool Table::suffices(const HashedKey& key, const Slot* slot, const Record* record, Need need) const {
  if (record == nullptr)
    return slot == nullptr || slot->is_resident() || contents_->layers.files->lacks(HeadKey(key.space, key.key).view());
  if (need == Need::kHead || !is_live(record)) return true;
  if (is_large(record->kind())) return need == Need::kValue || record->fields() != nullptr;
  return !record->is_partial();
}

bool Table::has(const HashedKey& key, Need need) const {
  return suffices(key, contents_->find_slot(key.space, key.slot), record_of(key), need);
}

bool Table::is_dirty(const Record& record) const {
  if (record.version() <= contents_->flushed_version) return false;
  return record.version() != contents_->spilled_version || record.spill == contents_->spill;
}

// Loads the head before the elements, so a collection that the unit cannot hold is never read.
Record* Table::load_in_lane(const HashedKey& key, Need need) {
  const auto demand = std::make_shared<Demand>(cache_);
  while (!has(key, need)) {
    const bool has_head = need == Need::kElements && has(key, Need::kValue);
    if (has_head) {
      use(key, record_of(key), need);
      meter.check();
    }
    demand->want(Miss{std::string(key.key), has_head ? need : std::min(need, Need::kValue), key.space});
    meter.lane()->wait_for(demand);
  }
  return record_of(key);
}

void Table::expect(size_t count, const std::function<std::string_view(size_t)>& name) {
  if (meter.lane() == nullptr || is_resident()) return;
  const auto demand = std::make_shared<Demand>(cache_);
  for (size_t i = 0; i < count; ++i) {
    const HashedKey key = hashed(name(i));
    if (key.key.size() > kShortBytes || has(key, Need::kValue)) continue;
    meter.pin(key.hash);
    demand->want(Miss{std::string(key.key), Need::kValue, key.space});
  }
  if (demand->wanted() > 0) meter.lane()->wait_for(demand);
}

// Puts a record in the place of `old`, which has the same value or is null. The totals stay as they are.
void Table::cache_record(const HashedKey& key, Record* old, Record* record) {
  Slot& slot = *contents_->find_slot(key.space, key.slot);
  slot.records.exchange(heap_, key.hash, old, record);
  contents_->find(key.space)->slots->mark(key.slot);
  if (old != nullptr) {
    record->used = true;
    contents_->changes.relink(*old, *record);
    Record::destroy(heap_, old);
  } else if (!record->is_absent()) {
    ++slot.resident_keys;
    ++contents_->resident_keys;
  }
}

void Table::offer(const HashedKey& key, const std::optional<Value>& value, uint64_t version, Need need) {
  const Slot* slot = contents_->find_slot(key.space, key.slot);
  if (slot == nullptr) return;
  Record* old = slot->records.find(key.hash, key.key);
  // A record that came while the files were read is at least as new as they are.
  if (old != nullptr ? !old->is_partial() || need == Need::kHead : slot->is_resident()) return;
  ++cache_->counts.loaded_keys;
  if (!value) return cache_record(key, old, Record::make_absent(heap_, key.key, 0));
  const bool partial =
      need == Need::kHead && is_string(value->kind) && value->bytes.size() > cache_->tuning().short_value_bytes;
  cache_record(
      key, old,
      partial ? Record::make_partial(heap_, key.key, *value, version) : Record::make(heap_, key.key, *value, version));
}

void Table::offer(const HashedKey& key, const CollectionHead& head, std::unique_ptr<Fields> fields) {
  const Slot* slot = contents_->find_slot(key.space, key.slot);
  Record* old = slot != nullptr ? slot->records.find(key.hash, key.key) : nullptr;
  if (old == nullptr || !is_large(old->kind()) || old->collection() != head || old->fields() != nullptr)
    return heap_.discard(std::move(fields));
  old->attach_fields(*fields.release());  // in place, because a step of a suspended unit may point to the record
  old->used = true;
  contents_->find(key.space)->slots->mark(key.slot);
}

// Without this, a node with memory to spare would keep a record for every key that was ever deleted.
void Table::drop_graves(size_t most) {
  std::deque<Grave>& graves = contents_->graves;
  for (; most > 0 && !graves.empty() && graves.front().version <= contents_->flushed_version; --most) {
    const Grave grave = graves.front();
    graves.pop_front();
    Slot* slot = contents_->find_slot(grave.space, grave.slot);
    if (slot == nullptr) continue;
    if (cache_->is_pinned({grave.hash})) {
      graves.push_back(grave);
      continue;
    }
    Record* record = slot->records.find_if(grave.hash, [&](const Record& one) {
      return one.is_absent() && one.version() <= contents_->flushed_version && hash_of_key(one.key()) == grave.hash;
    });
    if (record == nullptr) continue;
    slot->records.exchange(heap_, grave.hash, record, nullptr);
    Record::destroy(heap_, record);
  }
}

// A suspended unit may have pinned more than the cache's limit, in many records. Searching among them is in vain, so it
// gets only a small share of the unit's time.
bool Table::evict(Eviction& eviction) {
  constexpr uint64_t kWorkPerPinnedRecord = 4000;
  if (meter.lane() != nullptr && work() < evict_again_at_) return false;
  const std::vector<Keyspace>& keyspaces = contents_->keyspaces;
  while (evicted_place_ < keyspaces.size() && !keyspaces[evicted_place_].slots) ++evicted_place_;
  if (evicted_place_ >= keyspaces.size()) {
    evicted_place_ = pinned_met_ = 0;
    return false;
  }
  Slots& slots = *keyspaces[evicted_place_].slots;
  if (const size_t next = slots.next_marked(evicted_slot_); std::exchange(evicted_slot_, next) != next)
    evicted_part_ = 0;
  if (evicted_slot_ == kSlots) {
    evicted_slot_ = 0;
    ++evicted_place_;
    return true;
  }
  Slot& slot = *slots.find(evicted_slot_);
  const Space space = keyspaces[evicted_place_].space;
  const uint64_t leaders_memory = 4 * collection_limit;  // for entries without a budget
  size_t keys = 0;
  bool keeps_clean = slot.records.parts() > 1;
  if (evicted_part_ < slot.records.parts())
    eviction.work -= static_cast<ptrdiff_t>(slot.records.erase_if(heap_, evicted_part_, [&](Record& record) {
      // Also for a dirty record, because undoing the unit may bring a clean one back.
      if (meter.lane() != nullptr &&
          (record.version() == version_ || meter.is_pinned({hash_of_key(record.key()), space}, leaders_memory))) {
        ++pinned_met_;
        keeps_clean = true;
        return false;
      }
      const bool is_dirty = this->is_dirty(record);
      if (is_dirty && record.fields() == nullptr) return false;
      const uint64_t hash = cache_->pinned_keys() > 0 ? hash_of_key(record.key()) : 0;
      const bool is_pinned = cache_->is_pinned({hash});
      const bool is_kept = is_pinned && (record.fields() == nullptr || cache_->is_pinned({hash, true}));
      eviction.progress |= !is_kept;
      keeps_clean |= is_pinned || record.used;
      if (is_kept) return false;
      if (record.used) {
        record.used = false;
        return false;
      }
      // One changed field must not keep a large collection in memory until the next flush, nor a pipeline of writes all
      // its hashes. The runs have all fields.
      if (is_dirty || is_pinned) {
        record.drop_fields();
        return false;
      }
      keys += record.is_absent() ? 0 : 1;
      return true;
    }));
  if (pinned_met_ > tuning->tidied_records / 8)
    evict_again_at_ = work() + kWorkPerPinnedRecord * std::exchange(pinned_met_, 0);
  if (!keeps_clean) slots.unmark(evicted_slot_);
  if (++evicted_part_ >= slot.records.parts()) {
    ++evicted_slot_;
    evicted_part_ = 0;
  }
  slot.resident_keys -= keys;
  contents_->resident_keys -= keys;
  cache_->counts.evicted_keys += keys;
  if (keys > 0) cache_->reached(Probe::key_evicted);
  return true;
}

}  // namespace mneme::kv
