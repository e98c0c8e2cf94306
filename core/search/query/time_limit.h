// Stops a search whose client would soon get a timeout instead of the reply. Until then it would keep one of the few
// fibers that run searches and listings.
//
//   const TimeLimit limit(pace, clock, longest);
//   try {
//     pace.spend(bytes);
//   } catch (const TimeLimit::Stop&) {
//   }
#pragma once

#include <utility>

#include "core/env/clock.h"
#include "core/storage/pace.h"

namespace mneme::search {

class TimeLimit {
 public:
  struct Stop {};

  // `pace` and `clock` outlive this object.
  TimeLimit(storage::Pace& pace, const env::Clock& clock, Duration longest)
      : pace_(pace), earlier_(std::move(pace.after_slice)) {
    pace.after_slice = [this, &clock, longest, left = longest, last = clock.now()]() mutable {
      constexpr int kLeastSlices = 64;  // so a pause of the whole process stops no short search
      if (earlier_) earlier_();
      const Instant now = clock.now();
      left -= std::min(now - std::exchange(last, now), longest / kLeastSlices);
      if (left <= Duration::zero()) throw Stop();
    };
  }
  ~TimeLimit() { pace_.after_slice = std::move(earlier_); }
  TimeLimit(const TimeLimit&) = delete;
  TimeLimit& operator=(const TimeLimit&) = delete;

 private:
  storage::Pace& pace_;
  std::function<void()> earlier_;
};

}  // namespace mneme::search
