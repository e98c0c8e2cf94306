#include "core/kv/table/access_times.h"

#include <algorithm>
#include <bit>

namespace mneme::kv {

void AccessTimes::reserve(size_t keys, size_t most_bytes) {
  constexpr size_t kLeastBuckets = 64;
  const size_t allowed = std::bit_floor(std::max(most_bytes / sizeof(Bucket), kLeastBuckets));
  const size_t wanted = std::min(std::bit_ceil(std::max(2 * keys / Bucket().size(), kLeastBuckets)), allowed);
  if (buckets_.size() > allowed) turn_off();
  if (wanted <= buckets_.size()) return;
  // A cell does not tell which of the new buckets its key has, so each gets a copy.
  std::vector<Bucket> larger(wanted);
  for (size_t place = 0; place < wanted && !buckets_.empty(); ++place)
    larger[place] = buckets_[place % buckets_.size()];
  buckets_ = std::move(larger);
}

KeyUse AccessTimes::use_of(const Cell& cell) const {
  if (cell.count == 0) return {};
  const uint32_t halvings = std::min(tick_ / kHalfLifeTicks - cell.tick / kHalfLifeTicks, 16U);
  return {tick_ - cell.tick, static_cast<uint16_t>(cell.count >> halvings)};
}

void AccessTimes::note_in_bucket(uint64_t key_hash) {
  const auto tag = static_cast<uint16_t>(key_hash);
  Bucket& bucket = buckets_[place_of(key_hash)];
  const auto own = std::ranges::find(bucket, tag, &Cell::tag);
  if (own != bucket.end()) {
    *own = {tick_, tag, static_cast<uint16_t>(std::min(use_of(*own).count + 1, int{UINT16_MAX}))};
    return;
  }
  *std::ranges::max_element(bucket, {}, [this](const Cell& cell) { return use_of(cell).idle_ticks; }) = {tick_, tag, 1};
}

KeyUse AccessTimes::find(uint64_t key_hash) const {
  if (buckets_.empty()) return {};
  const Bucket& bucket = buckets_[place_of(key_hash)];
  const auto own = std::ranges::find(bucket, static_cast<uint16_t>(key_hash), &Cell::tag);
  return own != bucket.end() ? use_of(*own) : KeyUse();
}

}  // namespace mneme::kv
