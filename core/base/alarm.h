// Decides when to log a problem that may last long, or come and go quickly.
//
//   if (is_full && alarm.raise(now)) log("the disk is full");
//   if (!is_full && alarm.clear()) log("the disk has room again");
//
// A lasting problem is logged once a minute, and one that comes and goes at most kBurst times a minute. The end of a
// problem is logged if its beginning was.
#pragma once

#include <utility>

#include "core/base/time.h"

namespace mneme {

class Alarm {
 public:
  static constexpr int kBurst = 5;

  // Both return true if the caller should log.
  [[nodiscard]] bool raise(Instant now) {
    if (now >= minute_ends_) {
      minute_ends_ = now + 1min;
      lines_ = 0;
    } else if (is_raised_ || lines_ == kBurst) {
      return false;
    }
    ++lines_;
    is_raised_ = true;
    return true;
  }
  [[nodiscard]] bool clear() { return std::exchange(is_raised_, false); }

 private:
  Instant minute_ends_{INT64_MIN};
  int lines_ = 0;  // Lines logged in this minute.
  bool is_raised_ = false;
};

}  // namespace mneme
