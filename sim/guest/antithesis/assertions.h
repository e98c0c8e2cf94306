// Counts the assertions that the programs of one run evaluate (messages.h).
#pragma once

#include <map>

#include "sim/run/run.h"

namespace mneme::sim::guest {

class Assertions {
 public:
  static constexpr size_t kMax = 100'000;  // different ones

  // `counts` outlives this object.
  explicit Assertions(std::vector<AssertionCount>& counts) : counts_(counts) {}

  // False: it is one too many.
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
  std::map<std::pair<std::string, std::string>, size_t> places_;  // in counts_, by message and kind
};

}  // namespace mneme::sim::guest
