#include "core/kv/table/cache.h"

#include "core/kv/table/evictor.h"

namespace mneme::kv {

void Cache::pin(Pin pin) {
  PinCounts& counted = pins_[pin.key_hash];
  ++counted.all;
  counted.with_elements += pin.with_elements ? 1 : 0;
}

void Cache::unpin(Pin pin) {
  const auto found = pins_.find(pin.key_hash);
  found->second.with_elements -= pin.with_elements ? 1 : 0;
  if (--found->second.all == 0) pins_.erase(found);
}

bool Cache::is_pinned(Pin pin) const {
  const auto found = pins_.find(pin.key_hash);
  return found != pins_.end() && (!pin.with_elements || found->second.with_elements > 0);
}

bool Cache::tidy() {
  const auto records = static_cast<ptrdiff_t>(tuning_.tidied_records);
  // While there is room, short steps matter more than free memory.
  heap_.collect(bytes() <= limit ? (records + 7) / 8 : records);
  if (heap_.has_garbage()) return true;
  if (bytes() <= limit) return false;
  // An index or filter page of a file saves a read for thousands of keys. So these pages are evicted only if they take
  // most of the memory, or if a unit has pinned far more than the limit.
  if (files_ != nullptr)
    files_->evict_pages(heap_.bytes() + slow_unit_bytes > limit + limit / 8 ? limit / 8 : limit / 2);
  Evictor::Eviction eviction{.work = records};
  // The first round may only find that all records were used, and the second evict the pages of a value.
  for (size_t rounds = 0;
       bytes() > limit && eviction.work > 0 && rounds <= 3 * evictors_.size() && !evictors_.empty();) {
    if (!evictors_.front()->evict(eviction)) {
      evictors_.splice(evictors_.end(), evictors_, evictors_.begin());
      ++rounds;
    }
    if (heap_.has_garbage()) return true;  // the fields of an evicted collection still count
  }
  return bytes() > limit && eviction.work <= 0 && eviction.progress;
}

}  // namespace mneme::kv
