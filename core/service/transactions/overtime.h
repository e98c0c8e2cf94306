// The time that a unit may take beyond its timeout, because it waits for locks or keeps getting further keys.
//
// While all shards serve, every lock ends, and the oldest unit is next. So such a wait is overload and no outage, and
// the client should get a late reply instead of CLUSTERDOWN.
#pragma once

#include "core/store/probes.h"
#include "core/transport/dispatcher.h"

namespace mneme::node {

class Overtime {
 public:
  // Moves the deadline by the time since `begun`, for 12 timeouts in all. False: it has not moved.
  bool grant(Env& env, const Config& config, const Dispatcher& dispatcher, Instant begun, Instant& deadline) {
    constexpr int kMostTimeouts = 12;
    owed_ += env.clock.now() - begun;
    if (owed_ < config.heartbeat_interval / 2) return false;  // not worth a look at all shards
    const Duration more = std::min(std::exchange(owed_, {}), kMostTimeouts * config.request_timeout - granted_);
    if (more <= Duration::zero() || !dispatcher.do_all_shards_serve()) return false;
    env.trace.reached(Probe::lock_wait_excused);
    granted_ += more;
    deadline = deadline + more;
    return true;
  }

 private:
  Duration owed_{0};
  Duration granted_{0};
};

}  // namespace mneme::node
