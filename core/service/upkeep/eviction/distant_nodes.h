// Finds the nodes that keep answering much later than the majority. Pure.
#pragma once

#include <algorithm>
#include <map>
#include <ranges>
#include <vector>

#include "core/base/time.h"
#include "core/store/ids.h"

namespace mneme::node {

class DistantNodes {
 public:
  explicit DistantNodes(Duration election_timeout) : timeout_(election_timeout) {}

  // Notes how long each node took to answer one request, without the asking node and those that nobody waited for.
  void note(const std::map<NodeId, Duration>& round_trips, Instant now) {
    auto sorted = std::ranges::to<std::vector>(round_trips | std::views::values);
    if (sorted.empty()) return;
    std::ranges::sort(sorted);
    const Duration usual = std::max(2 * sorted[(sorted.size() - 1) / 2], timeout_ / kLeastShare);
    for (const auto& [node, taken] : round_trips) {
      if (taken <= usual)
        late_.erase(node);
      else
        late_[node] = {late_[node].answers + 1, now};
    }
  }
  // True if the node is distant. That ends after a while, so that the node is timed again.
  bool has(NodeId node, Instant now) const {
    const auto found = late_.find(node);
    return found != late_.end() && found->second.answers >= kLateAnswers &&
           now < found->second.at + kRememberedTimeouts * timeout_;
  }

 private:
  static constexpr int kLeastShare = 100;  // An answer within this fraction of the election timeout is never late.
  static constexpr size_t kLateAnswers = 3;
  static constexpr int kRememberedTimeouts = 10;

  struct Late {
    size_t answers = 0;  // Late answers in a row.
    Instant at;          // The time of the last one.
  };

  const Duration timeout_;
  std::map<NodeId, Late> late_;
};

}  // namespace mneme::node
