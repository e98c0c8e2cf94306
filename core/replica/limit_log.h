// Notices that units keep exceeding a limit. Libraries repeat a refused batch for ever and often hide its error, so
// `mneme cluster status` reports it.
#pragma once

#include <string>
#include <string_view>

#include "core/base/time.h"

namespace mneme::replica {

class LimitLog {
 public:
  static constexpr Duration kForgotten = 2min;  // The count is forgotten this long after the last refusal.

  void add(std::string_view error, Instant now) {
    count_ = count(now) + 1;
    last_error_ = error;
    last_at_ = now;
  }
  uint64_t count(Instant now) const { return count_ > 0 && now < last_at_ + kForgotten ? count_ : 0; }
  const std::string& last_error() const { return last_error_; }
  void clear() { count_ = 0; }

 private:
  uint64_t count_ = 0;
  std::string last_error_;
  Instant last_at_;
};

}  // namespace mneme::replica
