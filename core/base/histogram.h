// A histogram of durations with buckets whose width grows with the duration, after Tene's HdrHistogram.
//
// Values are whole nanoseconds. Below kExact ns each value has its own bucket. Above it each power of two is divided
// into kExact / 2 equal buckets, so results are off by less than 2 / kExact, 1.6 %. Values of 2^kBits ns (18 minutes)
// or more are counted as the largest value below. Only the constructor allocates memory.
#pragma once

#include <bit>
#include <cstdint>
#include <vector>

#include "core/base/time.h"

namespace mneme {

class Histogram {
 public:
  static constexpr int kExactBits = 7;
  static constexpr uint64_t kExact = 1 << kExactBits;
  static constexpr int kBits = 40;
  static constexpr size_t kBuckets = kExact + (kBits - kExactBits) * (kExact / 2);

  Histogram() : counts_(kBuckets) {}

  void add(Duration value, uint64_t times = 1);
  void clear();

  uint64_t count() const { return count_; }
  Duration max() const { return Duration(static_cast<int64_t>(max_)); }
  int64_t sum_us() const { return static_cast<int64_t>(sum_ / 1000); }  // a Duration could overflow
  Duration mean() const { return Duration(count_ == 0 ? 0 : static_cast<int64_t>(sum_ / count_)); }
  // The smallest duration that at least `millionths` of a million values do not exceed, rounded up to the end of its
  // bucket: quantile(500'000) is the median. 0 if the histogram is empty.
  Duration quantile(uint64_t millionths) const;
  // The number of values in [from, to). A bucket counts as a whole, at its first value.
  uint64_t count_between(Duration from, Duration to) const;

  // The first value of a bucket, and the bucket of a value. For tests.
  static uint64_t begin_of(size_t bucket);
  static size_t bucket_of(uint64_t ns);

 private:
  std::vector<uint64_t> counts_;
  uint64_t count_ = 0;
  uint64_t max_ = 0;
  unsigned __int128 sum_ = 0;
};

}  // namespace mneme
