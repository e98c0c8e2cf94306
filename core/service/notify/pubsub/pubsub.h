// Publishes messages to the subscribers of all nodes, and counts these subscribers.
//
// A subscription is known only on its client's node. The publisher's node sends each message to all nodes
// (core/transport/broadcast.h), and replies when they have queued it for their subscribers. So SUBSCRIBE takes effect
// at once, and no state must be repaired after a failure. Messages of transactions and scripts take the same way, once
// the publisher's node knows of their commit (replica::Request::published). Replicas that apply or replay the entry
// send nothing.
//
// A question begins with its kind, a u8. Integers are little-endian; a blob is a u32 length and the bytes.
//
//   kind       rest of the question                          answer
//   0 publish  messages, as kv::Publication encodes them  receivers u64, for each message
//   1 count    topic u8, a blob for each name                subscribers u64, for each name
//   2 list     topic u8, a pattern                           a blob for each matching name that has subscribers
//   3 filter   see notifier.h
//   5 list     as 2, from cluster version 4 on               a blob with an error (empty: none), then as for 2
//   6 survey   see survey.h
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/service/clients/subscriptions.h"
#include "core/transport/broadcast.h"

namespace mneme::node {

// These suspend. Nodes that do not answer are left out.
class PubSub {
 public:
  PubSub(Subscriptions& subscriptions, Broadcast& broadcast) : subscriptions_(subscriptions), broadcast_(broadcast) {}

  // Sends the messages in order, and returns the number of receivers of each.
  std::vector<uint64_t> publish(std::span<const kv::Publication* const> messages);
  std::vector<uint64_t> count_subscribers(Topic topic, kv::Args names);
  // kTooLarge, with an error for the client: a node has more than limits::kMaxCommandBytes of such names, or the
  // pattern is too slow. Before cluster version 4 the list is incomplete then.
  Result<Subscriber::Names> list(Topic topic, std::string_view pattern, const Rules& rules);

 private:
  std::vector<std::string> ask_all(std::string_view question);
  void add_up(std::string_view question, std::span<uint64_t> sums);

  Subscriptions& subscriptions_;
  Broadcast& broadcast_;
};

// This node's answer to a question. kCorrupt: the question is malformed. Does not suspend.
Result<std::string> answer_pubsub(Subscriptions& subscriptions, std::string_view question);

}  // namespace mneme::node
