// Publishes messages to the subscribers of all nodes, and counts these subscribers.
//
// A subscription is known only on its client's node. The publisher's node sends each message to all nodes (relay.h),
// and replies when those that answer have it. So no subscriptions must be repaired after a failure. Messages of
// transactions and scripts take the same way, once the publisher's node knows of their commit
// (replica::Request::published). Replicas that apply or replay the entry only check that (pending_deliveries.h).
//
// A request begins with its kind, a u8. Integers are little-endian; a blob is a u32 length and the bytes.
//
//   kind       rest of the request                           answer
//   1 count    topic u8, a blob for each name                subscribers u64, for each name
//   3 filter   see shared_filter.h
//   5 list     topic u8, a pattern                           a blob with an error (empty: none), and one for each name
//   6 survey   see survey.h
//   7 to 9     see relay.h
#pragma once

#include <span>
#include <string>
#include <vector>

#include "core/service/clients/subscriptions.h"
#include "core/service/local_node.h"

namespace mneme::node {

class Relay;

// These suspend. Nodes that do not answer are left out of counts and lists.
class PubSub {
 public:
  PubSub(const LocalNode& local, Subscriptions& subscriptions, Relay& relay)
      : local_(local), subscriptions_(subscriptions), relay_(relay) {}

  struct Outgoing {
    std::vector<const kv::Publication*> messages;
    std::vector<replica::Receipt> receipts;  // The receipts of the units that published the messages.
    bool must_be_safe = false;               // True if no replica would notice the loss of some message.
  };
  struct Published {
    std::vector<uint64_t> receivers;  // The number of receivers of each message.
    bool is_safe = true;  // False if too few nodes have answered, so the messages may vanish with this node.
  };
  // Sends the messages in order. If they must be safe, waits for that up to the timeout of a request.
  Published publish(const Outgoing& outgoing);
  std::vector<uint64_t> count_subscribers(Topic topic, kv::Args names);
  // Fails with kTooLarge and an error message for the client if a node has more than limits::kMaxCommandBytes of
  // matching names, or if the pattern is too slow.
  Result<Subscriber::Names> list(Topic topic, std::string_view pattern);

 private:
  std::vector<std::string> ask_all(std::string_view request);

  const LocalNode& local_;
  Subscriptions& subscriptions_;
  Relay& relay_;
};

// Returns this node's answer to a request. Fails with kCorrupt if the request is malformed. Does not suspend.
Result<std::string> answer_pubsub(Subscriptions& subscriptions, std::string_view request);

}  // namespace mneme::node
