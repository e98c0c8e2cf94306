// Lets the fibers of one machine wait for real descriptors in virtual time.
//
// Pipes, Unix sockets and epoll are those of Linux. Their state changes only when a guest thread of the machine runs,
// or when the simulator writes to them, so asking after each of these is enough, and gives the same answer in every
// run.
#pragma once

#include <poll.h>

#include <functional>
#include <span>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"

namespace mneme::sim::guest {

class Readiness {
 public:
  explicit Readiness(Env& env) : env_(env) {}

  // Suspends until one of the descriptors is ready, or done() returns true. False: the deadline came first. Sets the
  // `revents`. done() is called by each look(), and must not suspend. Cancellable.
  // `*is_asleep`, if given, is true while the wait has no deadline and is not over.
  bool wait(std::span<pollfd> fds, Instant deadline = kNever, const std::function<bool()>& done = {},
            bool* is_asleep = nullptr);
  // Wakes the fibers whose wait is over.
  void look();

 private:
  struct Waiter {
    std::span<pollfd> fds;
    const std::function<bool()>& done;
    fiber::Condition woken;
    bool* is_asleep;  // may be null
  };

  Env& env_;
  std::vector<Waiter*> waiters_;  // oldest first
  std::vector<pollfd> all_;       // scratch memory of look()
};

}  // namespace mneme::sim::guest
