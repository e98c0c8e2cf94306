// Sends the commands of loans (core/kv/loans/messages.h) to the leaders of several shards at once.
#pragma once

#include <deque>
#include <map>
#include <string>
#include <vector>

#include "core/kv/loans/messages.h"
#include "core/service/dispatcher.h"

namespace mneme::node {

// The batch for each group.
using ShardBatches = std::map<GroupId, std::deque<replica::Request>>;

// All functions but owner_of() suspend, at most until their deadline.
class ShardCalls {
 public:
  // All references outlive this object.
  ShardCalls(Env& env, const MapCache& map, Dispatcher& dispatcher) : env_(env), map_(map), dispatcher_(dispatcher) {}

  GroupId owner_of(std::string_view key) const;  // by this node's map, which may be old

  // Sends a batch again while it was certainly not executed. Each request then has its outcome.
  void send(ShardBatches& batches, Instant deadline);
  replica::Outcome send(GroupId group, const std::vector<replica::Request*>& requests, Instant deadline);
  replica::Request send(GroupId group, const std::vector<std::string>& words, Instant deadline);

  // Sends RETURN to the owners of the keys, and follows splits. True: all have confirmed it.
  bool give_back(const kv::LoanId& loan, kv::Repayments repayments, kv::Age reserving, Instant deadline);
  // Waits for a change at a shard, for about a heartbeat interval at most. False: the shard has not answered.
  bool await(GroupId group, const kv::Await& await, std::span<const std::string> keys, Instant deadline);

 private:
  Env& env_;
  const MapCache& map_;
  Dispatcher& dispatcher_;
};

// The bulk string with which the request was answered; empty after any other outcome or reply.
[[nodiscard]] std::string_view bulk_reply_of(const replica::Request& request);

template <class Message>
std::optional<Message> reply_of(const replica::Request& request) {
  return kv::decode_word<Message>(bulk_reply_of(request));
}

}  // namespace mneme::node
