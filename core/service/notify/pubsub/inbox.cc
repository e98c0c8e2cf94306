#include "core/service/notify/pubsub/inbox.h"

#include <fmt/format.h>

namespace mneme::node {

namespace {

enum class Item : uint8_t { kMessage, kShardMessage, kReceipt, kEvents, kSettlement };

constexpr std::string_view kEventChannels = "__key";  // The prefix of all channels of keyspace events.
constexpr size_t kKeptReceivers = 1024;

}  // namespace

void add_messages_of(const kv::Event& event, std::vector<kv::Publication>& messages) {
  if (event.by_key) messages.push_back({fmt::format("__keyspace@{}__:{}", event.database, event.key), event.name});
  if (event.by_event) messages.push_back({fmt::format("__keyevent@{}__:{}", event.database, event.name), event.key});
}

void Inbox::put(const replica::Receipt& receipt, std::string& content) {
  receipt.encode(content += static_cast<char>(Item::kReceipt));
}

void Inbox::put(const EventRun& run, std::string& content) { run.encode(content += static_cast<char>(Item::kEvents)); }

void Inbox::put(const Settlement& settlement, std::string& content) {
  settlement.encode(content += static_cast<char>(Item::kSettlement));
}

const std::vector<uint64_t>& Inbox::read(std::string_view content, bool delivers) {
  reuse(receivers_, kKeptReceivers);
  Reader in(content);
  bool is_known = true;
  while (!in.at_end() && is_known) {
    switch (const auto item = static_cast<Item>(in.u8())) {
      case Item::kMessage:
      case Item::kShardMessage: {
        const Subscriptions::Message message{in.blob(), in.blob(), item == Item::kShardMessage};
        if (in.ok()) receivers_.push_back(delivers ? subscriptions_.deliver(message) : subscriptions_.count(message));
        break;
      }
      case Item::kReceipt:
        if (const auto receipt = replica::Receipt::decode(in); in.ok() && delivers) {
          deliveries_.take(receipt);
          if (receipt.is_lost) subscriptions_.cut_off_listeners("messages of a script were dropped for lack of memory");
        }
        break;
      case Item::kEvents:
        if (const EventRun run = EventRun::decode(in); in.ok() && delivers) deliver_events(run);
        break;
      case Item::kSettlement:
        if (const Settlement settlement = Settlement::decode(in); in.ok() && delivers && deliveries_.take(settlement))
          subscriptions_.cut_off_listeners("a transaction or script has committed, but its messages were not sent");
        break;
      default: is_known = false;
    }
  }
  if (delivers && (!in.ok() || !is_known)) subscriptions_.cut_off_listeners("a node has sent malformed messages");
  return receivers_;
}

void Inbox::deliver_events(const EventRun& run) {
  const PendingEvents::Verdict verdict = events_.take(run);
  if (verdict.has_gap)
    return subscriptions_.cut_off_listeners(fmt::format("keyspace events of shard {} were lost", run.group.value),
                                            kEventChannels);
  if (!subscriptions_.has_listeners()) return;
  std::vector<kv::Publication> messages;
  for (Reader in(run.events); !in.at_end(); messages.clear()) {
    const auto [place, event] = PlacedEvent::decode(in);
    if (in.ok() && place > verdict.new_after) add_messages_of(event, messages);
    for (const kv::Publication& message : messages) subscriptions_.deliver({message.channel, message.message});
  }
}

void Inbox::put_marks(std::string& out) const {
  events_.put_marks(out);
  deliveries_.put_marks(out);
}

void Inbox::take_marks(std::string_view marks) {
  Reader in(marks);
  events_.take_marks(in);
  deliveries_.take_marks(in);
}

}  // namespace mneme::node
