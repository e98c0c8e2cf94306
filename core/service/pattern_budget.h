// Bounds the steps that a node spends on glob patterns for one batch of a client, or one request of a peer.
//
// kv::GlobBudget grows with the texts, which is right for the keys of a shard. Here a client may send thousands of
// long patterns for the same few names, so the bound is fixed, apart from the steps of a pattern that never backtracks.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>

#include "core/kv/rows/text.h"
#include "core/store/tuning.h"

namespace mneme::node {

class PatternBudget {
 public:
  explicit PatternBudget(const Tuning& tuning, uint64_t& used)
      : max_steps_(std::min<uint64_t>(tuning.command_work / 4, kMaxSteps)), used_(used) {}

  // Also returns false if is_spent().
  bool matches(std::string_view pattern, std::string_view text) {
    if (is_spent()) return false;
    const uint64_t free_steps = kFreeStepsPerByte * (text.size() + 1);
    kv::GlobBudget budget{.most_steps = max_steps_ - used_ + free_steps};
    const bool is_match = kv::glob_matches(pattern, text, &budget);
    used_ += budget.steps - std::min(budget.steps, free_steps);
    return is_match;
  }
  bool is_spent() const { return used_ > max_steps_; }
  std::string error() const { return fmt::format("ERR patterns exceed {} steps; use shorter ones", max_steps_); }

 private:
  static constexpr uint64_t kMaxSteps = 32'000'000;  // The node does nothing else during these steps.
  static constexpr uint64_t kFreeStepsPerByte = 4;

  const uint64_t max_steps_;
  uint64_t& used_;
};

}  // namespace mneme::node
