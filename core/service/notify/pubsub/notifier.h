// Sends the keyspace events (pending_events.h) and the settlements of messages (pending_deliveries.h) of this node's
// replicas. Before cluster version 6 it only publishes the events of the shards that this node leads (kv::EventQueue).
// Also spreads the filter of the events.
//
// The filter of the node's flag has stamp 0. CONFIG SET gives its filter a higher stamp than any that the reachable
// nodes have, and the highest stamp wins. While such a filter is on, each node repeats it to the others, so a node that
// has restarted, joined or been cut off learns it.
//
// The request is kFilterRequest, a stamp u64 and the filter's letters. The answer has the same form, with the filter
// that the recipient has afterwards.
#pragma once

#include "core/kv/effects/events.h"
#include "core/replica/entry_watcher.h"
#include "core/service/notify/pubsub/pubsub.h"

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

  const kv::EventFilter& filter() const { return events_.filter; }
  // Suspends until a majority of each shard's replicas has the filter, so that each later write reaches a replica that
  // gathers its events. Fails with kTimeout if that takes longer than the timeout of a request.
  Result<void> set_filter(const kv::EventFilter& filter);

  static constexpr char kFilterRequest = 3;  // The value follows the request kinds of pubsub.h.
  // Fails with kCorrupt if the request is malformed. Does not suspend.
  Result<std::string> answer(std::string_view request);

 private:
  bool takes_events(const Entry& entry) override;  // replica::EntryWatcher
  void add_events(const Entry& entry, kv::UnitEvents& events) override;
  void add_pending_delivery(const Entry& entry, uint32_t position) override;
  void splits(const Entry& entry) override;
  void applied(const Entry& entry) override;

  bool repeats_filter() const { return stamp_ != 0 && filter().is_on(); }
  std::string encoded_filter() const;
  void adopt_filter(uint64_t stamp, const kv::EventFilter& filter);
  void exchange_filters();
  bool tell_majority(const shard::Shard& shard);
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
  kv::EventQueue taken_;  // empty between two calls of add_events()
  uint64_t stamp_ = 0;
  Instant next_step_ = kNever;  // The next time to send; kNever if nothing is pending.
  fiber::Condition has_work_;
};

}  // namespace mneme::node
