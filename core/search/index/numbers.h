// The index of one NUMERIC attribute. The sorted values are cut into buckets, each with a bitmap of its keys. So a
// range is the union of whole buckets, and of parts of the two at its ends.
#pragma once

#include <deque>
#include <limits>
#include <map>

#include "core/search/index/footprint.h"
#include "core/search/index/ids.h"

namespace mneme::search {

struct NumberRange {
  static constexpr double kInfinity = std::numeric_limits<double>::infinity();

  double min_value = -kInfinity;
  double max_value = kInfinity;
  bool excludes_min = false;
  bool excludes_max = false;

  auto operator<=>(const NumberRange&) const = default;
  bool is_above(double value) const { return value < min_value || (excludes_min && value == min_value); }
  bool is_below(double value) const { return value > max_value || (excludes_max && value == max_value); }
  bool contains(double value) const { return !is_above(value) && !is_below(value); }
};

class Numbers {
 public:
  explicit Numbers(size_t bucket_entries);

  void append(Id id, double value, Footprint& footprint);  // `value` must not be NaN.
  void remove(Id id, Footprint& footprint);

  // Both are for ids of a View (index.h).
  Ids find(const NumberRange& range, const Ids& within, storage::Pace& pace) const;  // may suspend
  std::span<const double> values_of(Id id) const;

 private:
  using Entry = std::pair<double, Id>;
  struct Bucket {
    std::vector<Entry> entries;  // sorted; equal ones are in one bucket, and stored once
    Ids ids;

    void rebuild_ids();
  };
  using Buckets = std::map<Entry, Bucket>;  // Keyed by lower bound. The first bound is below all entries.

  size_t estimate(const NumberRange& range, size_t enough) const;
  void split(Bucket& bucket);

  const size_t bucket_entries_;
  Buckets buckets_;
  std::deque<std::vector<double>> by_id_;
};

}  // namespace mneme::search
