#include "core/service/notify/pubsub/notifier.h"

#include <algorithm>
#include <utility>

#include "core/service/notify/pubsub/relay.h"

namespace mneme::node {

namespace {

constexpr Duration kFilterPeriod = 500ms;

}  // namespace

Notifier::Notifier(const LocalNode& local, PubSub& pubsub, Relay& relay, PendingEvents& pending,
                   PendingDeliveries& deliveries)
    : local_(local),
      events_(local.storage.announcer.events),
      pubsub_(pubsub),
      relay_(relay),
      pending_(pending),
      deliveries_(deliveries),
      taken_(SIZE_MAX, taken_bytes_),
      has_work_(local.env.scheduler),
      shared_filter_(local, [this](uint64_t stamp) { filter_changed(stamp); }) {
  events_.on_commit = [this] { has_work_.notify_one(); };
  local.storage.announcer.entry_watcher = this;
}

Notifier::~Notifier() {
  events_.on_commit = nullptr;
  local_.storage.announcer.entry_watcher = nullptr;
}

// --- What replicas apply

// The events of a replayed entry have been sent, or else the next run of this replica shows the gap.
void Notifier::add_events(const Entry& entry, kv::UnitEvents& events) {
  if (entry.is_replayed) return events.undo(0);
  taken_.commit_from(events);
  while (taken_.can_take()) pending_.add(entry.group, entry.index, taken_.take());
  if (taken_.take_dropped() > 0) pending_.add_dropped(entry.group, entry.index);
}

void Notifier::add_pending_delivery(const Entry& entry, uint32_t position) {
  deliveries_.add(entry, position, local_.env.clock.now());
  if (next_step_ == kNever) has_work_.notify_one();
}

void Notifier::splits(const Entry& entry) { pending_.hurry(entry.group); }

void Notifier::applied(const Entry& entry) {
  if (filter().is_on() && !entry.is_replayed && entry.group != shard::kMetaGroup)
    pending_.applied(entry.group, entry.index, entry.leads);
  if (pending_.is_urgent() || (next_step_ == kNever && !pending_.is_idle())) has_work_.notify_one();
}

void Notifier::filter_changed(uint64_t stamp) {
  pending_.set_filter(stamp);
  if (filter().is_on())
    for (const auto& [group, replica] : local_.replicas.all())
      if (group != shard::kMetaGroup)
        pending_.report(group, replica->machine().applied(), local_.replicas.has_leader_of(group));
  has_work_.notify_one();
}

// --- Sending

bool Notifier::is_idle() const { return pending_.is_idle() && deliveries_.is_idle(); }

void Notifier::run() {
  env::Clock& clock = local_.env.clock;
  for (Instant next_exchange = clock.now();;) {
    wait_for_work(next_exchange);
    if (events_.can_take()) publish_queued();
    if (pending_.is_urgent() || clock.now() >= next_step_) send_due();
    if (!shared_filter_.needs_repeating() || clock.now() < next_exchange) continue;
    shared_filter_.repeat();
    next_exchange = clock.now() + kFilterPeriod;
  }
}

void Notifier::wait_for_work(Instant next_exchange) {
  if (is_idle())
    next_step_ = kNever;
  else if (next_step_ == kNever)
    next_step_ = local_.env.clock.now() + step(local_.config);
  const bool repeats = shared_filter_.needs_repeating();
  const Instant until = std::min(next_step_, repeats ? next_exchange : kNever);
  const auto should_wake = [&] {
    return events_.can_take() || pending_.is_urgent() || shared_filter_.needs_repeating() != repeats ||
           (next_step_ == kNever && !is_idle());
  };
  if (until == kNever)
    has_work_.wait_until(should_wake);
  else
    has_work_.wait_until(local_.env.clock.timers(), until, should_wake);
}

void Notifier::publish_queued() {
  if (const uint64_t dropped = events_.take_dropped())
    env::log(local_.env.trace, env::Level::kWarn, "node", "dropped {} keyspace events: {} bytes of them were waiting",
             dropped, local_.env.tuning.event_bytes);
  std::vector<kv::Publication> messages;
  for (size_t bytes = 0; events_.can_take() && bytes < local_.env.tuning.batch_bytes;) {
    const kv::Event event = events_.take();
    bytes += event.bytes();
    add_messages_of(event, messages);
  }
  PubSub::Outgoing outgoing;
  for (const kv::Publication& message : messages) outgoing.messages.push_back(&message);
  pubsub_.publish(outgoing);
}

void Notifier::send_due() {
  const Instant now = local_.env.clock.now();
  if (now >= next_step_) next_step_ = kNever;  // wait_for_work() sets the next one
  if (pending_.needs_round(now) || deliveries_.needs_round(now)) {
    shared_filter_.exchange();
    relay_.hold_round();
    // A split child may send before the map has it, but its number is higher than any there.
    const shard::Map& map = local_.map.map();
    GroupId highest;
    for (const auto& [group, shard] : map.shards()) highest = std::max(highest, group);
    const auto exists = [&](GroupId group) { return group > highest || map.live_or_staged(group) != nullptr; };
    pending_.forget_unless(exists);
    deliveries_.forget_unless(exists);
  }
  // All chunks get their numbers before the first suspension, so the events of a split child follow its parent's.
  std::vector<std::string> requests;
  std::string content;
  const auto end_chunk = [&] { requests.push_back(relay_.append(std::exchange(content, {}))); };
  const auto put = [&](const auto& item) {
    Inbox::put(item, content);
    if (content.size() >= local_.env.tuning.batch_bytes) end_chunk();
  };
  pending_.take_due(now, local_.env.tuning.batch_bytes, put);
  deliveries_.take_due(now, put);
  if (!content.empty()) end_chunk();
  for (const std::string& request : requests) relay_.push_quickly(request);
}

}  // namespace mneme::node
