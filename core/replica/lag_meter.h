// For how long the oldest committed entry of a replica has waited to be applied.
#pragma once

#include <vector>

#include "core/base/ids.h"
#include "core/base/time.h"

namespace mneme::replica {

class LagMeter {
 public:
  void note(Instant now, LogIndex applied, LogIndex committed) {
    while (!marks_.empty() && marks_.front().committed <= applied) marks_.erase(marks_.begin());
    if (committed <= (marks_.empty() ? applied : marks_.back().committed)) return;
    if (marks_.empty() || (now - marks_.back().at >= kPrecision && marks_.size() < kMostMarks)) marks_.push_back({now});
    marks_.back().committed = committed;
  }
  Duration lag(Instant now) const { return marks_.empty() ? Duration() : now - marks_.front().at; }

 private:
  static constexpr Duration kPrecision = 50ms;
  static constexpr size_t kMostMarks = 256;

  struct Mark {
    Instant at;
    LogIndex committed;
  };
  std::vector<Mark> marks_;
};

}  // namespace mneme::replica
