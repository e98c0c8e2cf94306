// A script with much data may run for longer than a request's timeout. Its client should get its reply, and not
// UNCERTAIN, so a node keeps waiting while it sees that the shard is computing.
#pragma once

#include <algorithm>

#include "core/replica/replica.h"
#include "core/replica/replica_table.h"

namespace mneme::node {

// For a call whose time is over. Suspends for a further `timeout`, up to 8 times, while the replica here gets on with
// a costly unit.
inline void wait_for_slow_script(Env& env, const replica::ReplicaTable& replicas, replica::Call& call,
                                 Duration timeout) {
  constexpr int kMaxTimeouts = 8;
  // The requests of a settled call may be gone, if several clients share it.
  if (call.outcome != replica::Outcome::kPending) return;
  if (std::ranges::none_of(call.requests, [](const replica::Request* one) { return one->spec->is(kv::kScript); }))
    return;
  uint64_t work = 0;
  for (int waits = 0; waits < kMaxTimeouts && call.outcome == replica::Outcome::kPending; ++waits) {
    const replica::Replica* here = replicas.find(call.group);
    if (here == nullptr) return;
    const kv::Meter& meter = here->machine().store().meter;
    if (meter.lane() == nullptr || meter.work() < env.tuning.entry_work || meter.total() == work) return;
    work = meter.total();
    (void)fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + timeout, [&]() -> Result<void> {
      call.wait();
      return {};
    });
  }
}

}  // namespace mneme::node
