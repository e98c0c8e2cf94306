#include "core/kv/table/evictor.h"

#include <span>
#include <utility>

#include "core/base/store_probes.h"

namespace mneme::kv {

// A suspended unit may have pinned more than the cache's limit, in many records. Searching among them is in vain, so it
// gets only a small share of the unit's time.
bool Evictor::evict(Eviction& eviction) {
  constexpr uint64_t kWorkPerPinnedRecord = 4000;
  if (context_.meter.lane() != nullptr && context_.work() < evict_again_at_) return false;
  const std::span<const Keyspace> keyspaces = contents_.keys.all();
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
  const uint64_t leaders_memory = 4 * context_.collection_limit;  // for entries without a budget
  size_t keys = 0;
  bool keeps_clean = slot.records.parts() > 1 || evicted_part_ > 0;  // the slot may have lost parts since the last call
  if (evicted_part_ < slot.records.parts())
    eviction.work -= static_cast<ptrdiff_t>(slot.records.erase_if(cache_.heap(), evicted_part_, [&](Record& record) {
      // Also for a dirty record, because undoing the unit may bring a clean one back.
      if (context_.meter.lane() != nullptr &&
          (record.version() == context_.clock.version() ||
           context_.meter.is_pinned({hash_of_key(record.key()), space}, leaders_memory))) {
        ++pinned_met_;
        keeps_clean = true;
        return false;
      }
      const bool is_dirty = contents_.runs.is_dirty(record);
      if (is_dirty && record.fields() == nullptr) return false;
      const uint64_t hash = cache_.pinned_keys() > 0 ? hash_of_key(record.key()) : 0;
      const bool is_pinned = cache_.is_pinned({hash});
      const bool is_kept = is_pinned && (record.fields() == nullptr || cache_.is_pinned({hash, true}));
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
  if (pinned_met_ > cache_.tuning().tidied_records / 8)
    evict_again_at_ = context_.work() + kWorkPerPinnedRecord * std::exchange(pinned_met_, 0);
  if (!keeps_clean) slots.unmark(evicted_slot_);
  if (++evicted_part_ >= slot.records.parts()) {
    ++evicted_slot_;
    evicted_part_ = 0;
  }
  contents_.keys.add_resident(slot, -static_cast<int64_t>(keys));
  cache_.counts.evicted_keys += keys;
  if (keys > 0) cache_.reached(Probe::key_evicted);
  return true;
}

}  // namespace mneme::kv
