#include "core/service/clients/subscriptions.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/protocol/reply.h"
#include "core/store/limits.h"

namespace mneme::node {

namespace {

// Two copies of the name, and three nodes of trees.
size_t bytes_of_subscription(std::string_view name) { return 2 * name.size() + 256; }

void push_to_all(const std::map<uint64_t, Subscriber*>& subscribers, std::initializer_list<std::string_view> words) {
  std::string message;
  protocol::put_push(message, words.size());
  for (const std::string_view word : words) protocol::put_bulk(message, word);
  for (const auto& [id, subscriber] : subscribers) subscriber->push(message);
}

// A pattern that backtracks would stall the node at every message, so its subscribers are disconnected.
bool pattern_matches(std::string_view pattern, std::string_view channel,
                     const std::map<uint64_t, Subscriber*>& subscribers) {
  constexpr uint64_t kFreeSteps = 65'536;
  constexpr uint64_t kStepsPerChannelByte = 16;
  if (std::ranges::all_of(subscribers, [](const auto& one) { return one.second->is_cut_off(); })) return false;
  kv::GlobBudget budget{.most_steps = kFreeSteps};
  const bool is_match = kv::glob_matches(pattern, channel, &budget);
  if (budget.steps <= kFreeSteps + kStepsPerChannelByte * channel.size()) return is_match;
  for (const auto& [id, subscriber] : subscribers)
    subscriber->cut_off("a pattern of the subscriber backtracks too much");
  return false;
}

}  // namespace

uint64_t Subscriptions::match(const Message& message, bool delivers) {
  const auto [channel, text, is_sharded] = message;
  uint64_t receivers = 0;
  const ByName& channels = of(is_sharded ? Topic::kShardChannel : Topic::kChannel);
  if (const auto found = channels.find(channel); found != channels.end()) {
    receivers += found->second.size();
    if (delivers) push_to_all(found->second, {is_sharded ? "smessage" : "message", channel, text});
  }
  if (is_sharded || channel.size() > limits::kMaxKeyBytes) return receivers;
  for (const auto& [pattern, subscribers] : of(Topic::kPattern)) {
    if (!pattern_matches(pattern, channel, subscribers)) continue;
    receivers += subscribers.size();
    if (delivers) push_to_all(subscribers, {"pmessage", pattern, channel, text});
  }
  return receivers;
}

bool Subscriptions::has_listeners() const {
  if (!of(Topic::kPattern).empty() || !of(Topic::kShardChannel).empty()) return true;
  return std::ranges::any_of(of(Topic::kChannel),
                             [](const auto& one) { return !is_local(Topic::kChannel, one.first); });
}

void Subscriptions::cut_off_listeners(std::string_view why, std::string_view prefix) {
  for (const Topic topic : kTopics) {
    for (const auto& [name, subscribers] : of(topic)) {
      // From its first special character on, a pattern may match anything.
      const size_t special = topic == Topic::kPattern ? name.find_first_of("*?[\\") : std::string::npos;
      if (is_local(topic, name) || !name.starts_with(prefix.substr(0, special))) continue;
      for (const auto& [id, subscriber] : subscribers) subscriber->cut_off(why);
    }
  }
}

bool Subscriptions::has_room_for(kv::Args names) const {
  size_t bytes = name_bytes_;
  for (const std::string_view name : names) bytes += bytes_of_subscription(name);
  return bytes <= std::min(tuning_.subscription_bytes, replies_.max_unsent_bytes());
}

Subscriber::~Subscriber() {
  remove_all();
  all_.message_bytes_ -= messages_.size();
}

void Subscriber::add(Topic topic, std::string_view name) {
  const auto [own, is_new] = names_[static_cast<size_t>(topic)].emplace(name);
  if (!is_new) return;
  all_.by_topic_[static_cast<size_t>(topic)][*own][client_] = this;
  all_.name_bytes_ += bytes_of_subscription(name);
  ++count_;
}

void Subscriber::remove(Topic topic, std::string_view name) {
  const auto own = names(topic).find(name);
  if (own == names(topic).end()) return;
  Subscriptions::ByName& by_name = all_.by_topic_[static_cast<size_t>(topic)];
  const auto shared = by_name.find(name);
  shared->second.erase(client_);
  if (shared->second.empty()) by_name.erase(shared);
  all_.name_bytes_ -= bytes_of_subscription(name);
  --count_;
  names_[static_cast<size_t>(topic)].erase(own);  // Erased last, because `name` may refer to it.
}

void Subscriber::remove_all() {
  for (const Topic topic : kTopics)
    while (!names(topic).empty()) remove(topic, *names(topic).begin());
}

// When the node's bound is reached, the subscribers that lag are disconnected before those that keep up.
bool Subscriber::has_room_for(size_t bytes) const {
  constexpr size_t kFullSubscribers = limits::kMaxAllUnsentBytes / limits::kMaxSubscriberBytes;
  const size_t bound_of_node = (unsent_bytes_ == 0 ? 2 : 1) * std::min(kFullSubscribers * all_.tuning_.subscriber_bytes,
                                                                       all_.replies_.max_unsent_bytes());
  // A subscriber that keeps up can take the longest message.
  const size_t waiting = unsent_bytes_ + messages_.size();
  return (waiting == 0 || waiting + bytes <= all_.tuning_.subscriber_bytes) &&
         all_.replies_.unsent_bytes + all_.message_bytes_ + bytes <= bound_of_node;
}

void Subscriber::push(std::string_view message) {
  if (is_cut_off_) return;
  if (has_room_for(message.size())) {
    messages_ += message;
    all_.message_bytes_ += message.size();
    if (on_push) on_push();
    return arrived_.notify_one();
  }
  const size_t waiting = unsent_bytes_ + take_messages().size();
  cut_off(fmt::format("the subscriber reads too slowly, and {} bytes of messages are waiting", waiting));
}

void Subscriber::cut_off(std::string_view why) {
  if (is_cut_off_) return;
  is_cut_off_ = true;
  env::log(all_.trace_, env::Level::kWarn, "client", "closed connection {} from {}: {}", client_,
           env::to_string(stream_.peer()), why);
  stream_.close();
}

std::string Subscriber::take_messages() {
  all_.message_bytes_ -= messages_.size();
  return std::exchange(messages_, {});
}

}  // namespace mneme::node
