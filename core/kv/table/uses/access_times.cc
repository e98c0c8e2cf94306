#include "core/kv/table/uses/access_times.h"

#include <algorithm>
#include <bit>

namespace mneme::kv {

namespace {

constexpr uint32_t kFirstFrequency = 5;
constexpr uint32_t kLogFactor = 10;

// Valkey raises a counter of 5 + n with the probability 1 / (10 n + 1), which takes 10 n + 1 uses on average.
uint32_t uses_until(uint32_t frequency) {
  const uint32_t steps = frequency - std::min(frequency, kFirstFrequency);
  return steps + kLogFactor * steps * (steps - 1) / 2;
}

}  // namespace

uint8_t frequency_after(uint16_t count) {
  uint32_t frequency = kFirstFrequency;
  while (uses_until(frequency + 1) <= count) ++frequency;
  return static_cast<uint8_t>(frequency);
}

uint16_t count_for_frequency(uint8_t frequency) {
  return static_cast<uint16_t>(std::min<uint32_t>(uses_until(frequency), UINT16_MAX));
}

void AccessTimes::set_bound(size_t keys, size_t max_bytes) {
  // Keys that go without a deletion, as by FLUSHALL, leave their cells behind. So the number of keys bounds the table,
  // too, with room for those that come before the next call.
  constexpr size_t kSpareKeys = 262'144;
  if (max_buckets_ == 0) complete_since_ = tick_;
  const size_t wanted = std::bit_ceil((keys + kSpareKeys) / kParts / (kCells / 2));
  max_buckets_ = std::min(wanted, std::bit_floor(std::max<size_t>(max_bytes / sizeof(Bucket) / kParts, 1)));
  // The number of keys may swing around a power of two. Shrinking visits each cell, so a large table takes several
  // calls.
  constexpr size_t kMaxVisitedBuckets = 65'536;
  const size_t tolerated = max_buckets_ == wanted ? 2 * wanted : max_buckets_;
  size_t visited = 0;
  for (Part& part : parts_) {
    if (part.buckets.size() <= tolerated || visited >= kMaxVisitedBuckets) continue;
    visited += part.buckets.size();
    resize(part, max_buckets_);
  }
}

size_t AccessTimes::Bucket::cell_of(uint32_t tag) const {
  return static_cast<size_t>(std::ranges::find(tags, tag) - tags.begin());
}

KeyUse AccessTimes::use_of(const Bucket& bucket, size_t cell) const {
  const uint32_t halvings = std::min(tick_ / kHalfLifeTicks - bucket.ticks[cell] / kHalfLifeTicks, 16U);
  return {tick_ - bucket.ticks[cell], static_cast<uint16_t>(bucket.counts[cell] >> halvings)};
}

void AccessTimes::note(uint64_t hash, bool counts) {
  Bucket* const bucket = bucket_of(hash);
  const size_t cell = bucket != nullptr ? bucket->cell_of(tag_of(hash)) : kCells;
  const uint16_t more = counts ? 1 : 0;
  if (cell == kCells) return add(hash, {0, more});
  bucket->counts[cell] = static_cast<uint16_t>(std::min(use_of(*bucket, cell).count + more, int{UINT16_MAX}));
  bucket->ticks[cell] = tick_;
}

void AccessTimes::set(uint64_t hash, KeyUse use) {
  forget(hash);
  add(hash, use);
}

void AccessTimes::forget(uint64_t hash) {
  Bucket* const bucket = bucket_of(hash);
  const size_t cell = bucket != nullptr ? bucket->cell_of(tag_of(hash)) : kCells;
  if (cell == kCells) return;
  bucket->tags[cell] = 0;
  --parts_[part_of(hash)].used_cells;
}

void AccessTimes::add(uint64_t hash, KeyUse use) {
  if (max_buckets_ == 0) return;
  Part& part = parts_[part_of(hash)];
  const size_t size = part.buckets.size();
  // 1, 2, 3, 4, 6, 8, 12: doubling would leave two thirds of the cells empty.
  if (size < max_buckets_ && part.used_cells >= size * kCells * 2 / 3)
    resize(part, size + std::max<size_t>(std::bit_floor(size) / 2, 1));
  insert(part, tag_of(hash), tick_ - use.idle_ticks, use.count);
}

void AccessTimes::insert(Part& part, uint32_t tag, uint32_t tick, uint16_t count) {
  Bucket& bucket = part.buckets[part.place_of(tag)];
  size_t cell = bucket.cell_of(0);
  if (cell != kCells) {
    ++part.used_cells;
  } else {
    const auto oldest = std::ranges::max_element(bucket.ticks, {}, [this](uint32_t used) { return tick_ - used; });
    const bool is_oldest_itself = tick_ - tick > tick_ - *oldest;
    bucket.displaced_tick = later_of(bucket.displaced_tick, is_oldest_itself ? tick : *oldest);
    if (is_oldest_itself) return;
    cell = static_cast<size_t>(oldest - bucket.ticks.begin());
  }
  bucket.tags[cell] = tag;
  bucket.ticks[cell] = tick;
  bucket.counts[cell] = count;
}

void AccessTimes::resize(Part& part, size_t buckets) {
  const Part old = std::exchange(part, {std::vector(buckets, Bucket{.displaced_tick = complete_since_})});
  buckets_ = buckets_ + buckets - old.buckets.size();
  if (old.buckets.empty()) return;
  for (size_t place = 0; place < buckets; ++place) {
    // The old buckets whose ranges of tags overlap with that of the new one.
    uint32_t& displaced = part.buckets[place].displaced_tick;
    for (size_t from = place * old.buckets.size() / buckets; from * buckets < (place + 1) * old.buckets.size(); ++from)
      displaced = later_of(displaced, old.buckets[from].displaced_tick);
  }
  for (const Bucket& bucket : old.buckets)
    for (size_t cell = 0; cell < kCells; ++cell)
      if (bucket.tags[cell] != 0) insert(part, bucket.tags[cell], bucket.ticks[cell], bucket.counts[cell]);
}

KeyUse AccessTimes::find(uint64_t hash) const {
  const Bucket* const bucket = bucket_of(hash);
  const size_t cell = bucket != nullptr ? bucket->cell_of(tag_of(hash)) : kCells;
  return cell != kCells ? use_of(*bucket, cell) : KeyUse();
}

uint32_t AccessTimes::least_idle_ticks(uint64_t hash) const {
  const Bucket* const bucket = bucket_of(hash);
  return tick_ - (bucket != nullptr ? later_of(bucket->displaced_tick, complete_since_) : complete_since_);
}

}  // namespace mneme::kv
