// A barrier on all shards (core/kv/locks/locks.h). While it stands, no two-phase commit is under way anywhere.
//
//   ClusterBarrier barrier(env, map, calls, {id, duration_ms, stops_writes});
//   if (barrier.raise(deadline)) ...   // each transaction has all of its effects, or none
//   const bool has_stood = barrier.lift(deadline);
//
// Both functions suspend. If this node dies, the barrier ends after its duration.
#pragma once

#include "core/service/transactions/shard_calls.h"

namespace mneme::node {

class ClusterBarrier {
 public:
  // All references outlive this object.
  ClusterBarrier(Env& env, const MapCache& map, ShardCalls& calls, const kv::BarrierChange& terms)
      : env_(env), map_(map), calls_(calls), terms_(terms) {}

  // True if all shards have the barrier, and no locks.
  [[nodiscard]] bool raise(Instant deadline);
  // Returns true if the barrier has stood on all shards since raise() returned true, and no shard was split.
  bool lift(Instant deadline);

 private:
  using Replies = std::map<GroupId, kv::BarrierReply>;  // Has only the shards that have answered.

  Replies send(const kv::BarrierChange& change, Instant deadline);
  bool has_stood(const Replies& replies) const;

  Env& env_;
  const MapCache& map_;
  ShardCalls& calls_;
  const kv::BarrierChange terms_;
  std::map<GroupId, int64_t> ends_ms_;  // The end of the barrier, as each shard first reported it.
};

}  // namespace mneme::node
