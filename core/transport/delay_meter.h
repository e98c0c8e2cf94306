// Tells delays that keep recurring from a single one, such as a paused process or one slow sync.
//
// A delay counts if it lasts at least the election timeout divided by `parts`. Delays with at most one election timeout
// between them form a streak. A streak of three delays and 1.5 election timeouts raises the meter, for ten election
// timeouts after its last delay.
#pragma once

#include "core/base/time.h"

namespace mneme::node {

class DelayMeter {
 public:
  explicit DelayMeter(Duration election_timeout, int parts = 4)
      : timeout_(election_timeout), least_(election_timeout / parts) {}

  bool counts(Duration delay) const { return delay >= least_; }
  // A delay has ended at `now`. Of delays that overlap, only the first counts.
  void note(Instant now, Duration delay) {
    if (!counts(delay) || now - delay < last_end_) return;
    if (now - delay > last_end_ + timeout_) {
      streak_begun_ = now - delay;
      streak_delays_ = 0;
    }
    last_end_ = now;
    if (++streak_delays_ >= kLeastDelays && now - streak_begun_ >= timeout_ * 3 / 2) raise(now);
  }
  void raise(Instant now) { raised_until_ = now + kRaisedTimeouts * timeout_; }
  Instant last_end() const { return last_end_; }  // The end of the last delay that counted.
  bool is_raised(Instant now) const { return now < raised_until_; }

 private:
  static constexpr uint64_t kLeastDelays = 3;
  static constexpr int kRaisedTimeouts = 10;

  const Duration timeout_;
  const Duration least_;
  Instant last_end_{INT64_MIN};
  Instant streak_begun_;
  uint64_t streak_delays_ = 0;
  Instant raised_until_{INT64_MIN};
};

}  // namespace mneme::node
