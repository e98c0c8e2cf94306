// Measures how long the oldest committed entry of a replica has waited to be applied, and whether a long request
// explains the wait.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "core/base/time.h"
#include "core/store/ids.h"

namespace mneme::replica {

class LagMeter {
 public:
  void note(Instant now, LogIndex applied, LogIndex committed) {
    while (!marks_.empty() && marks_.front().committed <= applied) marks_.erase(marks_.begin());
    if (marks_.empty() && applied >= excused_entry_) excused_until_ = {};
    if (committed <= (marks_.empty() ? applied : marks_.back().committed)) return;
    if (marks_.empty() || (now - marks_.back().at >= kPrecision && marks_.size() < kMaxMarks)) marks_.push_back({now});
    marks_.back().committed = committed;
  }
  Duration lag(Instant now) const { return marks_.empty() ? Duration() : now - marks_.front().at; }

  // Declares lag as normal up to `until`, because any replica may need that long for the entry. This also covers the
  // entries that wait behind it, and ends when the replica has caught up.
  void excuse(LogIndex entry, Instant until) {
    excused_entry_ = entry;
    excused_until_ = std::max(excused_until_, std::optional(until));
  }
  bool is_excused(Instant now) const { return excused_until_ > now; }

 private:
  static constexpr Duration kPrecision = 50ms;
  static constexpr size_t kMaxMarks = 256;

  struct Mark {
    Instant at;
    LogIndex committed;
  };
  std::vector<Mark> marks_;
  LogIndex excused_entry_;
  std::optional<Instant> excused_until_;
};

}  // namespace mneme::replica
