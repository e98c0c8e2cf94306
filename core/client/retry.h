// Repeats a step of a tool while the cluster is unavailable.
//
// kUnavailable leaves open whether commands were executed (connection.h), so the step must be harmless if it is
// repeated: it only reads, is idempotent, or has session numbers. The step also chooses the node of each attempt.
#pragma once

#include <algorithm>
#include <functional>

#include "core/client/connection.h"

namespace mneme::client {

struct RetryPolicy {
  Duration timeout = 60s;                      // counts from the first failure, so every step gets two attempts
  std::function<void(const Error&)> on_retry;  // called before each pause; may be empty
};

// Calls `step` until its Result is not kUnavailable, or the timeout has passed. Returns the last Result. Suspends.
template <class Step>
auto retry(const Dialer& dialer, const RetryPolicy& policy, const Step& step) -> decltype(step()) {
  constexpr Duration kPause = 100ms;
  for (Instant deadline = kNever;; dialer.clock.sleep_for(dialer.scheduler, kPause)) {
    auto result = step();
    if (result || result.error().code != ErrorCode::kUnavailable || dialer.clock.now() >= deadline) return result;
    deadline = std::min(deadline, dialer.clock.now() + policy.timeout);
    if (policy.on_retry) policy.on_retry(result.error());
  }
}

}  // namespace mneme::client
