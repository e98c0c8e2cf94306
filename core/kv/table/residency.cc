#include "core/kv/table/residency.h"

#include <algorithm>

#include "core/base/check.h"
#include "core/kv/costs/work.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/demand.h"

namespace mneme::kv {

namespace {

// Returns null if a miss must undo the unit. A table of copies has no files to wait for.
Lane* lane_for_loading(const UnitContext& context) { return context.is_private ? nullptr : context.meter.lane(); }

// A coordinator asks for each miss in a part of a request, so its misses take memory. Replicas differ in their misses,
// so there a miss must not count against the budget.
void charge_miss(UnitContext& context, size_t name_bytes) {
  constexpr size_t kBytesOfMiss = 512;
  if (context.is_private) context.meter.hold(static_cast<int64_t>(kBytesOfMiss + 2 * name_bytes));
}

}  // namespace

bool Residency::suffices(const HashedKey& key, const Slot* slot, const Record* record, Need need) const {
  if (record == nullptr && context_.is_private) return !is_first_space(key.space);  // the unit has flushed it
  if (record == nullptr)
    return slot == nullptr || slot->is_resident() ||
           contents_.runs.layers().files->lacks(HeadKey(key.space, key.key).view());
  if (need == Need::kHead || !is_live(record, context_.clock)) return true;
  if (is_large(record->kind())) return need == Need::kValue || record->fields() != nullptr;
  return !record->is_partial();
}

bool Residency::has(const HashedKey& key, Need need) const {
  return suffices(key, contents_.keys.find_slot(key.space, key.slot), contents_.keys.record_of(key), need);
}

std::optional<Head> Residency::peek(const HashedKey& key) const {
  const Record* record = contents_.keys.record_of(key);
  return is_live(record, context_.clock) ? std::optional(record->head()) : std::nullopt;
}

void Residency::note_miss(const HashedKey& key, const Record* record, Need need) {
  // Loading follows the undo, so a collection that this unit has renamed must be wanted by its first name.
  const std::string_view name = journal_.first_name(key.key, record);
  if (!misses_.empty() && misses_.back().need == need && misses_.back().key == name &&
      misses_.back().space == key.space)
    return;
  charge_miss(context_, name.size());
  misses_.push_back({std::string(name), need, key.space});
}

void Residency::use(const HashedKey& key, const Record* record, Need need) {
  if (need == Need::kHead || record == nullptr) return;
  if (!is_live(record, context_.clock) || (is_large(record->kind()) && need != Need::kElements))
    return context_.meter.pin(key.hash);
  if (generation_of(record).is_paged())  // the Pager counts the rest
    return context_.meter.use({key.hash, key.space}, Fields::kBytes, true);
  const size_t size = record->head().size;
  if (size > cache_->largest_used) cache_->largest_used = size;
  context_.meter.use({key.hash, key.space}, size, is_large(record->kind()));
}

Record* Residency::look_up(const HashedKey& key, Need need) {
  context_.meter.check();
  const uint64_t use_hash = AccessTimes::hash_of(key.hash, contents_.keys.spaces.database_of(key.space));
  cache_->access_times.prefetch(use_hash);
  const Slot* slot = contents_.keys.find_slot(key.space, key.slot);
  Record* record = slot != nullptr ? slot->records.find(key.hash, key.key) : nullptr;
  if (!suffices(key, slot, record, need)) {
    if (lane_for_loading(context_) == nullptr) {
      note_miss(key, record, need);
      return nullptr;
    }
    record = load_in_lane(key, need);
  }
  use(key, record, need);
  ++cache_->counts.lookups;  // a lookup that has missed counts when it is repeated
  if (record == nullptr) return nullptr;
  if (!record->is_absent()) uses_.note_use(use_hash);
  if (!record->used) record->used = true;  // A needless store would make the CPU write the cache line back.
  if (context_.clock.in_entry() && record->version() <= checkpoint_version_ && last_cold_hash_ != key.hash) {
    last_cold_hash_ = key.hash;
    ++cold_keys_;
  }
  return record;
}

// Loads the head before the elements, so a collection that the unit cannot hold is never read.
Record* Residency::load_in_lane(const HashedKey& key, Need need) {
  const auto demand = std::make_shared<Demand>(cache_);
  while (!has(key, need)) {
    const bool has_head = need == Need::kElements && has(key, Need::kValue);
    if (has_head) {
      use(key, contents_.keys.record_of(key), need);
      context_.meter.check();
    }
    demand->want(Miss{std::string(key.key), has_head ? need : std::min(need, Need::kValue), key.space});
    context_.meter.lane()->wait_for(demand);
  }
  return contents_.keys.record_of(key);
}

bool Residency::load_pages(const LargeValue& value, WantedPages pages, std::shared_ptr<Demand>& demand) {
  const HashedKey key(value.key, value.fields->space, context_.slot_rules);
  const Record* record = contents_.keys.record_of(key);
  CHECK(record != nullptr && record->fields() == value.fields);
  Lane* const lane = lane_for_loading(context_);
  Miss miss{std::string(lane != nullptr ? key.key : journal_.first_name(key.key, record)), Need::kElements, key.space,
            std::make_shared<const WantedPages>(std::move(pages))};
  if (context_.clock.in_entry()) ++cold_keys_;
  if (lane == nullptr) {
    context_.meter.spend_aside(kWorkOfGap);
    charge_miss(context_, miss.key.size() + miss.pages->key.name.size());
    misses_.push_back(std::move(miss));
    return false;
  }
  if (!demand) demand = std::make_shared<Demand>(cache_);
  demand->want(std::move(miss));
  lane->wait_for(demand);
  return true;
}

void Residency::expect(Space space, size_t count, const std::function<std::string_view(size_t)>& name) {
  if (lane_for_loading(context_) == nullptr || contents_.keys.is_resident()) return;
  const auto demand = std::make_shared<Demand>(cache_);
  for (size_t i = 0; i < count; ++i) {
    const HashedKey key(name(i), space, context_.slot_rules);
    if (key.key.size() > kShortBytes || has(key, Need::kValue)) continue;
    context_.meter.pin(key.hash);
    demand->want(Miss{std::string(key.key), Need::kValue, key.space});
  }
  if (demand->wanted() > 0) context_.meter.lane()->wait_for(demand);
}

// Puts a record in the place of `old`, which has the same value or is null. The totals stay as they are.
void Residency::cache_record(const HashedKey& key, Record* old, Record* record) {
  Slot& slot = *contents_.keys.find_slot(key.space, key.slot);
  slot.records.exchange(cache_->heap(), key.hash, old, record);
  contents_.keys.mark(key);
  if (old != nullptr) {
    record->used = true;
    contents_.runs.changes.relink(*old, *record);
    Record::destroy(cache_->heap(), old);
  } else if (!record->is_absent()) {
    contents_.keys.add_resident(slot, 1);
  }
}

void Residency::offer(const HashedKey& key, const std::optional<Value>& value, uint64_t version, Need need) {
  const Slot* slot = contents_.keys.find_slot(key.space, key.slot);
  if (slot == nullptr) return;
  Record* old = slot->records.find(key.hash, key.key);
  // A record that came while the files were read is at least as new as they are.
  if (old != nullptr ? !old->is_partial() || need == Need::kHead : slot->is_resident()) return;
  ++cache_->counts.loaded_keys;
  if (!value) return cache_record(key, old, Record::make_absent(cache_->heap(), key.key, 0));
  const bool partial =
      need == Need::kHead && is_whole_string(value->kind) && value->bytes.size() > cache_->tuning().short_value_bytes;
  cache_record(key, old,
               partial ? Record::make_partial(cache_->heap(), key.key, *value, version)
                       : Record::make(cache_->heap(), key.key, *value, version));
}

void Residency::offer(const HashedKey& key, const CollectionHead& head, std::unique_ptr<Fields> fields) {
  Record* old = contents_.keys.record_of(key);
  if (old == nullptr || !is_large(old->kind()) || old->collection() != head || old->fields() != nullptr)
    return cache_->heap().discard(std::move(fields));
  // Changes the record in place, because a step of a suspended unit may point to it.
  old->attach_fields(*fields.release());
  old->used = true;
  contents_.keys.mark(key);
}

}  // namespace mneme::kv
