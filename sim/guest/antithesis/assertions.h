// Counts the assertions that the programs of one run evaluate (messages.h).
#pragma once

#include <map>

#include "sim/run/run.h"

namespace mneme::sim::guest {

class Assertions {
 public:
  static constexpr size_t kMax = 100'000;  // The max number of distinct assertions.

  // `counts` outlives this object.
  explicit Assertions(std::vector<AssertionCount>& counts) : counts_(counts) {}

  // Returns false if there are more than kMax distinct assertions.
  bool add(const AssertionCount& one) {
    const auto [known, is_new] = places_.try_emplace({one.message, one.kind}, counts_.size());
    if (is_new) counts_.push_back({one.message, one.kind});
    AssertionCount& sum = counts_[known->second];
    sum.must_hit |= one.must_hit;
    sum.times_true += one.times_true;
    sum.times_false += one.times_false;
    return counts_.size() <= kMax;
  }

 private:
  std::vector<AssertionCount>& counts_;
  std::map<std::pair<std::string, std::string>, size_t> places_;  // Maps message and kind to an index in counts_.
};

}  // namespace mneme::sim::guest
