// Sends the keyspace events (pending_events.h) and the settlements of messages (pending_deliveries.h) of this node's
// replicas. It also publishes the events of units that have run on this node outside the log (kv::EventQueue).
#pragma once

#include "core/kv/effects/events.h"
#include "core/replica/entry_watcher.h"
#include "core/service/notify/pubsub/pubsub.h"
#include "core/service/notify/pubsub/shared_filter.h"

namespace mneme::node {

class PendingDeliveries;
class PendingEvents;

class Notifier final : private replica::EntryWatcher {
 public:
  // Replicas delay what is not urgent by multiples of this time.
  static Duration step(const Config& config) { return config.election_timeout / 4; }

  // All references outlive the Notifier.
  Notifier(const LocalNode& local, PubSub& pubsub, Relay& relay, PendingEvents& pending, PendingDeliveries& deliveries);
  ~Notifier();
  Notifier(const Notifier&) = delete;
  Notifier& operator=(const Notifier&) = delete;

  void run();  // Runs until it is cancelled.

  SharedFilter& shared_filter() { return shared_filter_; }
  const kv::EventFilter& filter() const { return events_.filter; }

 private:
  void add_events(const Entry& entry, kv::UnitEvents& events) override;  // replica::EntryWatcher
  void add_pending_delivery(const Entry& entry, uint32_t position) override;
  void splits(const Entry& entry) override;
  void applied(const Entry& entry) override;

  void filter_changed(uint64_t stamp);
  bool is_idle() const;
  void wait_for_work(Instant next_exchange);
  void publish_queued();
  void send_due();

  const LocalNode& local_;
  kv::EventQueue& events_;
  PubSub& pubsub_;
  Relay& relay_;
  PendingEvents& pending_;
  PendingDeliveries& deliveries_;
  size_t taken_bytes_ = 0;
  kv::EventQueue taken_;        // empty between two calls of add_events()
  Instant next_step_ = kNever;  // The next time to send; kNever if nothing is pending.
  fiber::Condition has_work_;
  SharedFilter shared_filter_;
};

}  // namespace mneme::node
