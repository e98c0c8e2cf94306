// Keeps the newest lines that one machine has printed, for the report of a failure.
#pragma once

#include <deque>
#include <string>

#include "sim/world/event.h"

namespace mneme::sim::guest {

class LastLines {
 public:
  void add(WorldTime now, std::string_view line);
  // The machine's program starts again, so the errors so far explain nothing.
  void forget_errors() { errors_.clear(); }
  // Returns at most `max_lines` lines; no more than kMaxLines are kept. A stack trace often follows the line that
  // matters, so earlier error lines are included.
  std::string text(const std::string& machine, size_t max_lines = kUsualLines) const;
  static constexpr size_t kUsualLines = 10, kMaxLines = 30;

 private:
  struct Line {
    uint64_t number;
    std::string text;
  };

  std::deque<Line> lines_;
  std::deque<Line> errors_;  // The last lines that look like errors.
  uint64_t count_ = 0;
};

}  // namespace mneme::sim::guest
