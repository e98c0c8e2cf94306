// The pauses between the attempts of a request.
#pragma once

#include <algorithm>

#include "core/env/env.h"

namespace mneme::node {

// The pause doubles from kFirstPause to kLongestPause. Retries must not be frequent: a write that was routed by an old
// map is refused only when its log entry is applied, so each attempt costs an entry. The map may stay old for as long
// as the meta group has no leader.
class Backoff {
 public:
  static constexpr Duration kFirstPause = 5ms;
  static constexpr Duration kLongestPause = 160ms;

  // Sleeps before the next attempt. Returns false at once if too little time is left until `deadline`.
  bool sleep(Env& env, Instant deadline) {
    const Instant now = env.clock.now();
    if (now + kFirstPause >= deadline) return false;
    env.clock.sleep_for(env.scheduler, std::min(next_, deadline - now - kFirstPause / 2));
    next_ = std::min(2 * next_, kLongestPause);
    return true;
  }

 private:
  Duration next_ = kFirstPause;
};

}  // namespace mneme::node
