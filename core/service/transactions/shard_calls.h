// Sends the commands of two-phase commit (core/kv/transactions/messages.h) to the leaders of several shards at once.
#pragma once

#include <string>
#include <vector>

#include "core/service/transactions/unlocking.h"
#include "core/transport/dispatcher.h"

namespace mneme::node {

// All functions with a deadline suspend, at most until their deadline.
class ShardCalls {
 public:
  // All references outlive this object.
  ShardCalls(Env& env, const MapCache& map, Dispatcher& dispatcher) : env_(env), map_(map), dispatcher_(dispatcher) {}

  OwnerOfKey owners() const;  // by this node's map
  const Dispatcher& dispatcher() const { return dispatcher_; }
  bool is_retired(GroupId group) const { return map_.map().is_retired(group); }
  uint64_t new_id() { return dispatcher_.next_origin().request; }

  // Sends a batch again while it was certainly not executed. Each request then has its outcome.
  void send(ShardBatches& batches, Instant deadline);
  replica::Outcome send(GroupId group, const std::vector<replica::Request*>& requests, Instant deadline) {
    return dispatcher_.execute(group, requests, deadline);
  }
  replica::Request send(GroupId group, replica::Request request, Instant deadline);

  // True: all owners have confirmed their UNLOCK.
  bool unlock(Unlocking& unlocking, Instant deadline);
  // Waits for a change at a shard, for about a heartbeat interval at most. False: the shard has not answered.
  bool await(GroupId group, const kv::Await& await, std::span<const std::string> keys, Instant deadline);

 private:
  Env& env_;
  const MapCache& map_;
  Dispatcher& dispatcher_;
};

}  // namespace mneme::node
