// Takes the content of each chunk that the MessageLog delivers: gives messages and keyspace events to this node's
// subscribers, and receipts to PendingDeliveries.
//
// The content is a sequence of items. Each begins with its kind, a u8:
//
//   0, 1  a message, as kv::Publication encodes it
//   2     a replica::Receipt
//   3     an EventRun (pending_events.h)
//   4     a Settlement (pending_deliveries.h)
//
// *Marks* say up to where the events and messages of each shard have been sent. A node that skips chunks takes the
// marks of another node instead. No function suspends.
#pragma once

#include <string>
#include <vector>

#include "core/service/clients/subscriptions.h"
#include "core/service/notify/pubsub/pending_deliveries.h"
#include "core/service/notify/pubsub/pending_events.h"

namespace mneme::node {

class Inbox {
 public:
  // All references outlive the Inbox.
  Inbox(Subscriptions& subscriptions, PendingEvents& events, PendingDeliveries& deliveries)
      : subscriptions_(subscriptions), events_(events), deliveries_(deliveries) {}

  // These append an item.
  static void put(const replica::Receipt& receipt, std::string& content);
  static void put(const EventRun& run, std::string& content);
  static void put(const Settlement& settlement, std::string& content);

  // Both return the number of receivers of each message. The list is valid until the next call.
  const std::vector<uint64_t>& deliver(std::string_view content) { return read(content, /*delivers=*/true); }
  const std::vector<uint64_t>& count(std::string_view content) { return read(content, /*delivers=*/false); }

  // Notes whether another node has restarted while this one has had subscribers without a break.
  void set_outlived_restart(bool has) { events_.has_outlived_restart = deliveries_.has_outlived_restart = has; }

  void put_marks(std::string& out) const;
  void take_marks(std::string_view marks);  // `marks` may be empty.

 private:
  const std::vector<uint64_t>& read(std::string_view content, bool delivers);
  void deliver_events(const EventRun& run);

  Subscriptions& subscriptions_;
  PendingEvents& events_;
  PendingDeliveries& deliveries_;
  std::vector<uint64_t> receivers_;
};

// Appends the messages of an event: on the channel of its key, of its name, or on both.
void add_messages_of(const kv::Event& event, std::vector<kv::Publication>& messages);

}  // namespace mneme::node
