// SUBSCRIBE, UNSUBSCRIBE, their relatives and PUBSUB. PUBLISH is part of a connection's batch: client_batch.h.
#include <fmt/format.h>

#include <algorithm>

#include "core/kv/replies/errors.h"
#include "core/protocol/reply.h"
#include "core/service/admin/access/logins.h"
#include "core/service/admin/commands.h"

namespace mneme::node {

namespace {

// Confirms a change, and tells how many subscriptions are left. Shard channels are counted separately.
void confirm(const Subscriber& subscriber, Topic topic, std::string_view verb, std::optional<std::string_view> name,
             std::string& out) {
  constexpr std::array<std::string_view, kTopics.size()> kPrefixes{"", "p", "s"};
  protocol::put_push(out, 3);
  protocol::put_bulk(out, std::string(kPrefixes[static_cast<size_t>(topic)]).append(verb));
  if (name)
    protocol::put_bulk(out, *name);
  else
    protocol::put_null(out);
  const auto count = [&](Topic counted) { return std::ssize(subscriber.names(counted)); };
  protocol::put_integer(out,
                        topic == Topic::kShardChannel ? count(topic) : count(Topic::kChannel) + count(Topic::kPattern));
}

// Reserves the memory at once, because a string that grows step by step takes up to three times its size.
void reserve_confirmations(kv::Args names, std::string& out) {
  constexpr size_t kBytesAroundName = 48;
  size_t bytes = out.size();
  for (const std::string_view name : names) bytes += name.size() + kBytesAroundName;
  out.reserve(bytes);
}

// Returns true if all names are within their limit. Otherwise appends an error reply.
bool are_short(Topic topic, kv::Args names, std::string& out) {
  const size_t max_bytes = topic == Topic::kPattern ? limits::kMaxChannelPatternBytes : limits::kMaxKeyBytes;
  if (std::ranges::all_of(names, [&](std::string_view name) { return name.size() <= max_bytes; })) return true;
  protocol::put_error(out, fmt::format("ERR {} exceeds maximum allowed size of {} bytes",
                                       topic == Topic::kPattern ? "pattern" : "channel", max_bytes));
  return false;
}

template <Topic topic>
void subscribe(Server& server, Client& client, kv::Args args, std::string& out) {
  const kv::Args names = args.subspan(1);
  if (!are_short(topic, names, out)) return;
  if (!std::ranges::all_of(names, [](std::string_view name) { return Subscriptions::is_local(topic, name); }))
    server.notify.channels.prepare_subscription();
  // Check the permissions again: prepare_subscription() may suspend, and a change of the users meanwhile has not seen
  // this client as a subscriber.
  if (const auto refusal = refusal_for_user(server.clients, client, *commands().find(args[0]), args))
    return protocol::put_error(out, *refusal);
  if (!server.notify.channels.subscriptions.has_room_for(names))
    return protocol::put_error(out, fmt::format("OOM the subscriptions of this node would exceed {} bytes",
                                                std::min<size_t>(server.local.env.tuning.subscription_bytes,
                                                                 server.clients.memory.replies.max_unsent_bytes())));
  reserve_confirmations(names, out);
  for (const std::string_view name : names) {
    client.subscriber->add(topic, name);
    confirm(*client.subscriber, topic, "subscribe", name, out);
  }
}

template <Topic topic>
void unsubscribe(Server& /*server*/, Client& client, kv::Args args, std::string& out) {
  Subscriber& subscriber = *client.subscriber;
  const auto remove = [&](std::string_view name) {
    subscriber.remove(topic, name);
    confirm(subscriber, topic, "unsubscribe", name, out);
  };
  if (args.size() > 1) {
    reserve_confirmations(args.subspan(1), out);
    std::ranges::for_each(args.subspan(1), remove);
    return;
  }
  if (subscriber.names(topic).empty()) confirm(subscriber, topic, "unsubscribe", std::nullopt, out);
  while (!subscriber.names(topic).empty()) remove(std::string(*subscriber.names(topic).begin()));
}

template <Topic topic>
void list_channels(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  if (args.size() > 3)
    return protocol::put_error(
        out, fmt::format("ERR unknown subcommand or wrong number of arguments for '{}'. Try PUBSUB HELP.", args[1]));
  if (!are_short(Topic::kPattern, args.subspan(2), out)) return;
  const auto names = server.notify.channels.pubsub.list(topic, args.size() == 3 ? args[2] : "*");
  if (!names) return protocol::put_error(out, names.error().message);
  protocol::put_array(out, names->size());
  for (const std::string& name : *names) protocol::put_bulk(out, name);
}

template <Topic topic>
void count_subscribers(Server& server, Client& /*client*/, kv::Args args, std::string& out) {
  const kv::Args names = args.subspan(2);
  const std::vector<uint64_t> counts = server.notify.channels.pubsub.count_subscribers(topic, names);
  reserve_confirmations(names, out);
  protocol::put_array(out, 2 * names.size());
  for (size_t i = 0; i < names.size(); ++i) {
    protocol::put_bulk(out, names[i]);
    protocol::put_integer(out, static_cast<int64_t>(counts[i]));
  }
}

void count_patterns(Server& server, Client& /*client*/, kv::Args /*args*/, std::string& out) {
  const auto names = server.notify.channels.pubsub.list(Topic::kPattern, "*");
  if (names)
    protocol::put_integer(out, std::ssize(*names));
  else
    protocol::put_error(out, names.error().message);
}

}  // namespace

std::span<const kv::CommandSpec> pubsub_commands() {
  using namespace kv;  // the flags
  using enum Topic;
  constexpr CommandFlags kHere = kAnywhere | kNoScript | kAfterEarlier | kForSubscribers;
  constexpr CommandFlags kAsksAll = kLocal | kStale | kAfterEarlier;
  // clang-format off
  static constexpr CommandSpec kRows[] = {
    {"psubscribe", -2, kHere, 0, 0, 0, "pubsub", "2.0.0", "Listens to the channels that match patterns", subscribe<kPattern>, {.channels = ChannelUse::kSubscribesToPatterns}},
    {"pubsub", -2, kLocal | kContainer, 0, 0, 0, "pubsub", "2.8.0", "Commands about the subscriptions on all nodes"},
    {"pubsub|channels", -2, kAsksAll, 0, 0, 0, "pubsub", "2.8.0", "Lists the channels that have subscribers", list_channels<kChannel>},
    {"pubsub|numpat", 2, kAsksAll, 0, 0, 0, "pubsub", "2.8.0", "Counts the patterns that have subscribers", count_patterns},
    {"pubsub|numsub", -2, kAsksAll, 0, 0, 0, "pubsub", "2.8.0", "Counts the subscribers of channels", count_subscribers<kChannel>},
    {"pubsub|shardchannels", -2, kAsksAll, 0, 0, 0, "pubsub", "7.0.0", "Lists the shard channels that have subscribers", list_channels<kShardChannel>},
    {"pubsub|shardnumsub", -2, kAsksAll, 0, 0, 0, "pubsub", "7.0.0", "Counts the subscribers of shard channels", count_subscribers<kShardChannel>},
    {"punsubscribe", -1, kHere, 0, 0, 0, "pubsub", "2.0.0", "Stops listening to patterns", unsubscribe<kPattern>},
    {"ssubscribe", -2, kHere, 1, -1, 1, "pubsub", "7.0.0", "Listens to shard channels", subscribe<kShardChannel>, {.channels = ChannelUse::kSubscribes}},
    {"subscribe", -2, kHere, 0, 0, 0, "pubsub", "2.0.0", "Listens to channels", subscribe<kChannel>, {.channels = ChannelUse::kSubscribes}},
    {"sunsubscribe", -1, kHere, 1, -1, 1, "pubsub", "7.0.0", "Stops listening to shard channels", unsubscribe<kShardChannel>},
    {"unsubscribe", -1, kHere, 0, 0, 0, "pubsub", "2.0.0", "Stops listening to channels", unsubscribe<kChannel>},
  };
  // clang-format on
  return kRows;
}

}  // namespace mneme::node
