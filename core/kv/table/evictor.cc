#include "core/kv/table/evictor.h"

#include <span>
#include <utility>

#include "core/store/probes.h"

namespace mneme::kv {

namespace {

// Moves the hand of the clock over some pages of one tree, children before their parent.
struct PageSweep {
  Cache& cache;
  Fields& fields;
  uint16_t lane_number;
  size_t& hand;  // The rank at which the sweep continues.
  ptrdiff_t work;
  bool progress = false;
  bool needs_save = false;
  size_t held = 0;  // pages that must stay for a suspended unit

  bool is_pinned(const TreePage& page) const {
    return cache.is_pinned(Cache::Pin::of_page(fields.generation, page.link.number));
  }

  // `rank` is that of the page's first field. Returns false if the work is used up within the page.
  bool pass(TreePage& page, size_t rank) {
    if (page.is_gap()) return true;
    if (work <= 0) return false;
    const size_t end = rank + page.count();
    bool has_children = false;
    for (size_t at = 0; page.inner && at < page.items.size(); rank += page.inner->counts[at++]) {
      if (rank + page.inner->counts[at] > hand && !pass(page.child(at), rank)) return false;
      has_children |= !page.child(at).is_gap();
    }
    hand = end;
    work -= page.inner ? 1 + std::ssize(page.items) / 8 : 1;
    look_at(page, has_children);
    return true;
  }

  void look_at(TreePage& page, bool has_children) {
    const bool is_dirty = page.state == TreePage::State::kDirty;
    if (lane_number != 0 && (is_dirty || page.holder == lane_number)) {
      ++held;
    } else if (page.used) {
      page.used = false;
      progress = true;
    } else if (is_dirty) {
      progress = needs_save = true;
    } else if (!has_children && !is_pinned(page) && !is_being_filled(page)) {
      page.unload(cache.heap(), work);
      progress = fields.may_have_gaps = true;
      ++cache.counts.evicted_pages;
      cache.reached(Probe::page_evicted);
    }
  }

  bool is_being_filled(const TreePage& page) const {
    return page.inner && cache.pinned_keys() > 0 &&
           std::ranges::any_of(page.inner->children, [this](const TreePage& child) { return is_pinned(child); });
  }
};

}  // namespace

void Evictor::evict_pages(Eviction& eviction) {
  const Record* record =
      contents_.keys.record_of(HashedKey(paged_keys_.back().first, paged_keys_.back().second, context_.slot_rules));
  Fields* const fields = generation_of(record).is_paged() ? record->fields() : nullptr;
  if (fields == nullptr || evicted_tree_ >= fields->trees().size()) {
    paged_keys_.pop_back();
    evicted_tree_ = evicted_rank_ = 0;
    return;
  }
  const auto step = static_cast<ptrdiff_t>(cache_.tuning().tidied_records / 16 + 1);
  PageSweep sweep{cache_, *fields, context_.meter.lane_number(), evicted_rank_, step};
  if (sweep.pass(fields->trees()[evicted_tree_].root, 0)) {
    ++evicted_tree_;
    evicted_rank_ = 0;
  }
  eviction.work -= step - sweep.work;
  eviction.progress |= sweep.progress;
  pinned_met_ += sweep.held / 8;
  // A dirty page has been unused for a whole round, so this seals at most once in each round.
  if (sweep.needs_save) contents_.runs.seal();
}

// A suspended unit may have pinned more than the cache's limit, in many records. Searching among them is in vain, so
// the search gets only a small share of the unit's time.
bool Evictor::evict(Eviction& eviction) {
  constexpr uint64_t kWorkPerPinnedRecord = 4000;
  if (context_.is_private) return false;  // no file has its records
  if (context_.meter.lane() != nullptr && context_.work() < evict_again_at_) return false;
  if (!paged_keys_.empty()) {
    evict_pages(eviction);
    return true;
  }
  const std::span<const Keyspace> keyspaces = contents_.keys.all();
  while (evicted_place_ < keyspaces.size() && !keyspaces[evicted_place_].slots) ++evicted_place_;
  if (evicted_place_ >= keyspaces.size()) {
    evicted_place_ = pinned_met_ = 0;
    return false;
  }
  Slots& slots = *keyspaces[evicted_place_].slots;
  if (const size_t next = slots.next_marked(evicted_slot_); next != evicted_slot_) {
    evicted_slot_ = next;
    evicted_part_ = 0;
  }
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
      if (const Fields* fields = record.fields();
          fields != nullptr && fields->generation.is_paged() && (fields->has_pages() || fields->is_linked())) {
        paged_keys_.emplace_back(record.key(), space);
        record.used = false;
        keeps_clean = true;
        return false;
      }
      // Check dirty records too, because undoing the unit may bring a clean one back.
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
