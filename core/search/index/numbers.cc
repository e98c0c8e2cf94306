#include "core/search/index/numbers.h"

#include <algorithm>
#include <cmath>

#include "core/base/check.h"

namespace mneme::search {

namespace {

constexpr size_t kBytesOfValue = 64;  // In the key's list, in a bucket, and in the bucket's bitmap.

}  // namespace

Numbers::Numbers(size_t bucket_entries) : bucket_entries_(std::max<size_t>(bucket_entries, 2)) {
  buckets_[{-NumberRange::kInfinity, 0}];
}

void Numbers::Bucket::rebuild_ids() {
  std::vector<Id> all;
  all.reserve(entries.size());
  for (const auto& [value, id] : entries) all.push_back(id);
  std::ranges::sort(all);
  ids = Ids();
  ids.add(all);
}

void Numbers::split(Bucket& bucket) {
  const auto middle = bucket.entries.begin() + std::ssize(bucket.entries) / 2;
  Bucket& upper = buckets_[*middle];
  upper.entries.assign(middle, bucket.entries.end());
  bucket.entries = std::vector(bucket.entries.begin(), middle);
  upper.rebuild_ids();
  bucket.rebuild_ids();
}

void Numbers::append(Id id, double value, Footprint& footprint) {
  CHECK(!std::isnan(value));
  if (id >= by_id_.size()) by_id_.resize(id + 1);
  by_id_[id].push_back(value);
  const Entry entry{value, id};
  Bucket& bucket = std::prev(buckets_.upper_bound(entry))->second;
  if (const auto place = std::ranges::lower_bound(bucket.entries, entry);
      place == bucket.entries.end() || *place != entry)
    bucket.entries.insert(place, entry);
  bucket.ids.add(id);
  if (bucket.entries.size() > bucket_entries_) split(bucket);
  footprint.grow(kBytesOfValue);
}

void Numbers::remove(Id id, Footprint& footprint) {
  if (id >= by_id_.size()) return;
  const std::vector<double> values = std::exchange(by_id_[id], {});
  for (const double value : values) {
    const Entry entry{value, id};
    const auto bucket = std::prev(buckets_.upper_bound(entry));
    std::vector<Entry>& entries = bucket->second.entries;
    if (const auto place = std::ranges::lower_bound(entries, entry); place != entries.end() && *place == entry)
      entries.erase(place);
    bucket->second.ids.remove(id);
    if (entries.size() < entries.capacity() / 4) entries.shrink_to_fit();
    if (entries.empty() && bucket != buckets_.begin()) buckets_.erase(bucket);
    footprint.shrink(kBytesOfValue);
  }
}

std::span<const double> Numbers::values_of(Id id) const {
  return id < by_id_.size() ? by_id_[id] : std::span<const double>();
}

// Returns an upper bound on the entries in the range, but stops counting at `enough`.
size_t Numbers::estimate(const NumberRange& range, size_t enough) const {
  size_t entries = 0;
  for (auto bucket = std::prev(buckets_.upper_bound({range.min_value, 0}));
       bucket != buckets_.end() && !range.is_below(bucket->first.first) && entries < enough; ++bucket)
    entries += bucket->second.entries.size();
  return entries;
}

Ids Numbers::find(const NumberRange& range, const Ids& within, storage::Pace& pace) const {
  // Testing the values of one key takes as long as a union takes for this many entries.
  constexpr size_t kEntriesForLookup = 16;
  constexpr size_t kBucketsAtOnce = 128;
  Ids found;
  if (const size_t effort = within.size() * kEntriesForLookup; estimate(range, effort) >= effort) {
    for (const Id id : within.list()) {
      if (std::ranges::any_of(values_of(id), [&](double value) { return range.contains(value); })) found.add(id);
      pace.spend(0);
    }
    return found;
  }
  // Buckets may be split or erased during a pause, so each iteration seeks again.
  for (Entry from{range.min_value, 0};; pace.spend(kBucketsAtOnce * bucket_entries_)) {
    std::vector<const Ids*> whole;
    std::vector<Id> single;
    auto next = std::prev(buckets_.upper_bound(from));
    const auto is_at_end = [&] { return next == buckets_.end() || range.is_below(next->first.first); };
    for (; !is_at_end() && whole.size() < kBucketsAtOnce; ++next) {
      const std::vector<Entry>& entries = next->second.entries;
      const auto begin =
          std::ranges::partition_point(entries, [&](const Entry& one) { return range.is_above(one.first); });
      const auto end =
          std::partition_point(begin, entries.end(), [&](const Entry& one) { return !range.is_below(one.first); });
      if (end - begin == std::ssize(entries))
        whole.push_back(&next->second.ids);
      else
        std::transform(begin, end, std::back_inserter(single), [](const Entry& one) { return one.second; });
    }
    std::ranges::sort(single);
    found.add(single);
    if (!whole.empty()) found |= Ids::union_of(whole);
    if (is_at_end()) return found & within;
    from = next->first;
  }
}

}  // namespace mneme::search
