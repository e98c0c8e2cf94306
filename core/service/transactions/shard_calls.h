// Sends the commands of two-phase commit (core/kv/transactions/messages.h) to the leaders of several shards at once.
#pragma once

#include <string>
#include <vector>

#include "core/service/request_budget.h"
#include "core/service/transactions/unlocking.h"
#include "core/transport/dispatcher.h"

namespace mneme::node {

// All functions with a deadline suspend, at most until their deadline.
class ShardCalls {
 public:
  // Makes one attempt for those requests that can share a batch with others of this event loop turn. Suspends.
  using SendJoined = std::function<void(std::span<replica::Request* const> requests, Instant deadline)>;

  // All references outlive this object.
  ShardCalls(Env& env, const MapCache& map, Dispatcher& dispatcher, SendJoined join)
      : env_(env), map_(map), dispatcher_(dispatcher), join_(std::move(join)) {}

  OwnerOfKey owners() const;  // Uses this node's map.
  bool is_retired(GroupId group) const { return map_.map().is_retired(group); }
  uint64_t new_id() { return dispatcher_.next_origin().request; }

  // Sends a batch again while it was certainly not executed. Each request then has its outcome.
  void send(ShardBatches& batches, Instant deadline);
  // Like send(), for a step of a small transaction. With many shards, the step shares its log entries with other
  // transactions.
  void send_joined(ShardBatches& batches, Instant deadline);
  replica::Outcome send(GroupId group, const std::vector<replica::Request*>& requests, Instant deadline) {
    return dispatcher_.execute(group, requests, deadline);
  }
  replica::Request send(GroupId group, replica::Request request, Instant deadline);

  // True if each data shard has answered a read, and with `meta_too` the meta group.
  bool do_all_shards_answer(bool meta_too, Instant deadline);
  // Returns true if all owners have confirmed their UNLOCK. `timeout` counts from the last progress.
  bool unlock(Unlocking& unlocking, Duration timeout);
  // Waits for a change at a shard, for about a heartbeat interval at most. Returns false if the shard has not answered.
  bool await(GroupId group, const kv::Await& await, std::span<const std::string> keys, Instant deadline);

  // While all shards serve, every lock ends, and the oldest unit is next. So a wait for locks then counts as progress.
  // Returns true if it has moved the deadline.
  bool excuse_wait(RequestBudget& budget) const;

 private:
  void send_each(const std::vector<ShardBatches::value_type*>& batches, Instant deadline);

  Env& env_;
  const MapCache& map_;
  Dispatcher& dispatcher_;
  SendJoined join_;
};

}  // namespace mneme::node
