#include "core/service/notify/pubsub/shared_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

namespace mneme::node {

SharedFilter::SharedFilter(const LocalNode& local, std::function<void(uint64_t stamp)> on_change)
    : local_(local), filter_(local.storage.announcer.events.filter), on_change_(std::move(on_change)) {
  filter_ = kv::EventFilter::parse(local.config.notify_keyspace_events).value_or(kv::EventFilter());
}

Result<void> SharedFilter::set_filter(const kv::EventFilter& filter) {
  env::Clock& clock = local_.env.clock;
  const Instant deadline = clock.now() + local_.config.request_timeout;
  exchange();
  // The wall clock orders this filter after those of nodes that did not answer.
  const auto wall_ms = static_cast<uint64_t>(std::max<int64_t>(clock.wall().ms, 0));
  adopt_filter(std::max(stamp_ + 1, wall_ms), filter);
  exchange();
  const auto map = local_.map.shared();
  for (const auto& [group, shard] : map->shards()) {
    while (!shard.slots.empty() && !tell_majority(shard)) {
      if (clock.now() >= deadline)
        return fail(ErrorCode::kTimeout, fmt::format("most replicas of {} do not answer, so they may lack the new "
                                                     "notify-keyspace-events; repeat the command",
                                                     shard::name_of_shard(group)));
      clock.sleep_for(local_.env.scheduler, local_.config.heartbeat_interval);
    }
  }
  return {};
}

bool SharedFilter::tell_majority(const shard::Shard& shard) {
  std::set<NodeId> others;
  for (const shard::Member& member : shard.configuration())
    if (member.role != shard::Role::kLearner) others.insert(member.replica.node);
  const size_t majority = others.size() / 2 + 1;
  const size_t needed = majority - others.erase(local_.identity.node);
  return needed == 0 || local_.peers.broadcast.ask(encoded_filter(), &others, needed).size() >= needed;
}

void SharedFilter::adopt_filter(uint64_t stamp, const kv::EventFilter& filter) {
  stamp_ = stamp;
  filter_ = filter;
  on_change_(stamp);
}

std::string SharedFilter::encoded_filter() const {
  std::string bytes(1, kFilterRequest);
  Writer(bytes).u64(stamp_);
  return bytes + filter().text();
}

void SharedFilter::exchange() {
  for (const std::string& theirs : local_.peers.broadcast.ask(encoded_filter())) (void)answer(theirs);
}

void SharedFilter::repeat() {
  // Waiting for a node that has just fallen silent would hold up the events.
  for (const std::string& theirs : local_.peers.broadcast.ask(encoded_filter(), nullptr, /*enough=*/1))
    (void)answer(theirs);
}

Result<std::string> SharedFilter::answer(std::string_view request) {
  Reader reader(request);
  const uint8_t kind = reader.u8();
  const uint64_t stamp = reader.u64();
  const auto theirs = kv::EventFilter::parse(as_text(reader.raw(reader.remaining())));
  if (!reader.ok() || kind != kFilterRequest || !theirs)
    return fail(ErrorCode::kCorrupt, "a filter of keyspace events is malformed");
  if (stamp != 0 && std::tie(stamp, theirs->text()) > std::tie(stamp_, filter().text())) adopt_filter(stamp, *theirs);
  return encoded_filter();
}

}  // namespace mneme::node
