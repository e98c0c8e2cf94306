// The time that a client's request may take, and the pauses between its attempts.
//
//   RequestBudget budget(env, timeout, longest, client);
//   while (!attempt(budget.deadline()) && budget.retry()) {}
//   budget.note_progress();   // whenever the request has made progress
//   budget.note_wait();       // whenever it has waited for other requests that make progress
//
// The deadline lies one timeout after the last progress, but never beyond a hard cap. So a client of an overloaded
// cluster gets a late reply, and one of a broken cluster gets an error in time. Waiting earns no time after the
// client has hung up: otherwise the retries of impatient clients would keep a queue full for ever.
#pragma once

#include <algorithm>

#include "core/env/env.h"
#include "core/transport/backoff.h"

namespace mneme::node {

class RequestBudget {
 public:
  static constexpr int kMaxTimeouts = 24;  // the usual cap

  RequestBudget(Env& env, Duration timeout, Duration longest, const env::Stream* client = nullptr)
      : env_(env),
        client_(client),
        timeout_(timeout),
        deadline_(env.clock.now() + timeout),
        cap_(env.clock.now() + longest) {}
  // A shorter budget for one way to execute a request that has a fallback. Its progress also counts for `whole`, which
  // outlives it.
  RequestBudget(RequestBudget& whole, Duration timeout)
      : env_(whole.env_),
        whole_(&whole),
        client_(whole.client_),
        timeout_(std::min(timeout, whole.timeout_)),
        deadline_(std::min(whole.deadline_, env_.clock.now() + timeout)),
        cap_(whole.cap_) {}
  RequestBudget(const RequestBudget&) = delete;
  RequestBudget& operator=(const RequestBudget&) = delete;

  Instant deadline() const { return deadline_; }
  bool has_time() const { return env_.clock.now() + Backoff::kFirstPause < deadline_; }
  // False while progress would hardly move the deadline, so a costly check for progress is not worthwhile.
  bool has_aged() const { return deadline_ + timeout_ / 16 < env_.clock.now() + timeout_; }

  void note_progress() {
    for (RequestBudget* budget = this; budget != nullptr; budget = budget->whole_) {
      budget->deadline_ = std::min(cap_, env_.clock.now() + budget->timeout_);
      budget->backoff_ = {};
    }
  }

  void note_wait() {
    if (client_ == nullptr || !client_->has_ended()) note_progress();
  }

  void note_answer() { backoff_ = {}; }  // A part of the request was answered, so the next pause is short again.

  // Sleeps before the next attempt. Returns false at once if too little time is left, or too little until `latest`.
  [[nodiscard]] bool retry(Instant latest = kNever) { return backoff_.sleep(env_, std::min(deadline_, latest)); }

 private:
  Env& env_;
  RequestBudget* const whole_ = nullptr;
  const env::Stream* const client_;  // Null if the request is the node's own.
  const Duration timeout_;
  Instant deadline_;
  const Instant cap_;
  Backoff backoff_;
};

}  // namespace mneme::node
