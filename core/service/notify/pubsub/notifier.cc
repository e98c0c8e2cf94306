#include "core/service/notify/pubsub/notifier.h"

#include <fmt/format.h>

#include <tuple>

#include "core/base/limits.h"

namespace mneme::node {

namespace {

constexpr Duration kFilterPeriod = 500ms;

}  // namespace

Notifier::Notifier(Env& env, const Config& config, MapCache& map, kv::EventQueue& events, PubSub& pubsub,
                   Broadcast& broadcast)
    : env_(env), map_(map), events_(events), pubsub_(pubsub), broadcast_(broadcast), has_work_(env.scheduler) {
  events_.filter = kv::EventFilter::parse(config.notify_keyspace_events).value_or(kv::EventFilter());
  events_.on_commit = [this] { has_work_.notify_one(); };
}

void Notifier::run() {
  for (Instant next_period = env_.clock.now();;) {
    has_work_.wait_until([&] { return events_.can_take() || repeats_filter(); });
    while (!map_.map().rules().broadcasts) map_.wait_for_change(map_.version(), env_.clock.now() + kFilterPeriod);
    if (has_work_.wait_until(env_.clock.timers(), next_period, [&] { return events_.can_take(); })) publish_some();
    if (env_.clock.now() < next_period) continue;
    if (repeats_filter()) exchange_filters();
    next_period = env_.clock.now() + kFilterPeriod;
  }
}

void Notifier::publish_some() {
  if (const uint64_t dropped = events_.take_dropped())
    env::log(env_.trace, env::Level::kWarn, "node", "dropped {} keyspace events: {} bytes of them were waiting",
             dropped, env_.tuning.event_bytes);
  std::deque<kv::Publication> messages;
  std::vector<const kv::Publication*> batch;
  const auto add = [&](std::string channel, std::string_view message) {
    batch.push_back(&messages.emplace_back(kv::Publication{std::move(channel), std::string(message)}));
  };
  for (size_t bytes = 0; events_.can_take() && bytes < env_.tuning.batch_bytes;) {
    const kv::Event event = events_.take();
    bytes += event.bytes();
    if (event.by_key) add(fmt::format("__keyspace@{}__:{}", event.database, event.key), event.name);
    if (event.by_event) add(fmt::format("__keyevent@{}__:{}", event.database, event.name), event.key);
  }
  pubsub_.publish(batch);
}

void Notifier::set_filter(const kv::EventFilter& filter) {
  exchange_filters();
  // The wall clock orders this filter after those of nodes that did not answer.
  stamp_ = std::max(stamp_ + 1, static_cast<uint64_t>(std::max<int64_t>(env_.clock.wall().ms, 0)));
  events_.filter = filter;
  has_work_.notify_one();
  exchange_filters();
}

std::string Notifier::encoded_filter() const {
  std::string bytes(1, kFilterQuestion);
  Writer(bytes).u64(stamp_);
  return bytes + filter().text();
}

void Notifier::exchange_filters() {
  for (const std::string& theirs : broadcast_.ask(encoded_filter())) (void)answer(theirs);
}

Result<std::string> Notifier::answer(std::string_view question) {
  Reader reader(question);
  const uint8_t kind = reader.u8();
  const uint64_t stamp = reader.u64();
  const auto theirs = kv::EventFilter::parse(as_text(reader.raw(reader.remaining())));
  if (!reader.ok() || kind != kFilterQuestion || !theirs)
    return fail(ErrorCode::kCorrupt, "a filter of keyspace events is malformed");
  if (stamp != 0 && std::tie(stamp, theirs->text()) > std::tie(stamp_, filter().text())) {
    stamp_ = stamp;
    events_.filter = *theirs;
    has_work_.notify_one();
  }
  return encoded_filter();
}

}  // namespace mneme::node
