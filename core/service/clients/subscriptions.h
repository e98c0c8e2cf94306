// The subscriptions of a node's clients, and the messages that wait for these clients.
//
//   Subscriber subscriber(subscriptions, stream, ...);   // one for each connection
//   subscriber.add(Topic::kChannel, "news");
//   subscriptions.deliver({"news", "text"});             // for the messages of all nodes
//   subscriber.take_messages();                          // the connection sends them between two replies
//
// A publisher never waits for a subscriber. A subscriber with more than Tuning::subscriber_bytes of unsent messages is
// disconnected, so a slow subscriber never misses a message without noticing.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/replica/request.h"
#include "core/store/recount.h"
#include "core/store/tuning.h"

namespace mneme::node {

// The three separate kinds of names: of SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE. The values are part of the wire format.
enum class Topic : uint8_t { kChannel, kPattern, kShardChannel };
inline constexpr std::array kTopics{Topic::kChannel, Topic::kPattern, Topic::kShardChannel};

class Subscriber;

class Subscriptions {
 public:
  // Maps a name to its subscribers, keyed by client id.
  using ByName = std::map<std::string, std::map<uint64_t, Subscriber*>, std::less<>>;

  Subscriptions(fiber::Scheduler& scheduler, env::Trace& trace, const Tuning& tuning,
                const replica::ReplyMemory& replies)
      : scheduler_(scheduler), trace_(trace), tuning_(tuning), replies_(replies) {}

  struct Message {
    std::string_view channel;
    std::string_view text;
    bool is_sharded = false;
  };
  // Both return the number of subscriptions that match. They do not suspend.
  uint64_t deliver(const Message& message) { return match(message, /*delivers=*/true); }
  uint64_t count(const Message& message) { return match(message, /*delivers=*/false); }

  // A *listener* is a subscriber that depends on other nodes. The two local channels carry only messages of this node,
  // so their subscribers are not listeners.
  static bool is_local(Topic topic, std::string_view name) {
    return topic == Topic::kChannel && (name == kLocalChannels[0] || name == kLocalChannels[1]);
  }
  bool has_listeners() const;
  // Disconnects the listeners that may have missed messages on channels that begin with `prefix`.
  void cut_off_listeners(std::string_view why, std::string_view prefix = {});

  const ByName& of(Topic topic) const { return by_topic_[static_cast<size_t>(topic)]; }
  bool has_room_for(kv::Args names) const;  // within Tuning::subscription_bytes
  const Tuning& tuning() const { return tuning_; }
  size_t bytes() const { return name_bytes_ + message_bytes_; }

 private:
  friend Recount;
  friend class Subscriber;

  static constexpr std::array<std::string_view, 2> kLocalChannels{"__redis__:invalidate", "+switch-master"};

  uint64_t match(const Message& message, bool delivers);

  fiber::Scheduler& scheduler_;
  env::Trace& trace_;
  const Tuning& tuning_;
  const replica::ReplyMemory& replies_;
  std::array<ByName, kTopics.size()> by_topic_;
  size_t name_bytes_ = 0;     // estimated memory of all subscriptions
  size_t message_bytes_ = 0;  // Bytes of messages that no connection has taken yet.
};

class Subscriber {
 public:
  using Names = std::set<std::string, std::less<>>;

  // `unsent_bytes` counts the bytes that the connection has taken and not sent yet. All references outlive the
  // Subscriber.
  Subscriber(Subscriptions& all, uint64_t client, env::Stream& stream, const size_t& unsent_bytes)
      : all_(all), client_(client), stream_(stream), unsent_bytes_(unsent_bytes), arrived_(all.scheduler_) {}
  ~Subscriber();
  Subscriber(const Subscriber&) = delete;
  Subscriber& operator=(const Subscriber&) = delete;

  void add(Topic topic, std::string_view name);
  void remove(Topic topic, std::string_view name);
  void remove_all();
  const Names& names(Topic topic) const { return names_[static_cast<size_t>(topic)]; }
  bool is_subscribed() const { return count_ != 0; }

  // Adds a canonical push, or closes the connection if that exceeds a bound.
  void push(std::string_view message);
  void cut_off(std::string_view why);  // closes the connection, and logs why
  bool is_cut_off() const { return is_cut_off_; }
  std::function<void()> on_push;  // may be empty; must not suspend
  size_t unsent_bytes() const { return unsent_bytes_; }
  bool has_messages() const { return !messages_.empty(); }
  std::string take_messages();
  // Suspends until there are messages and can_send() is true. The condition is checked when a message arrives.
  template <class Condition>
  void wait_for_messages(Condition can_send) {
    arrived_.wait_until([&] { return has_messages() && can_send(); });
  }

 private:
  friend Recount;

  bool has_room_for(size_t bytes) const;

  Subscriptions& all_;
  const uint64_t client_;
  env::Stream& stream_;
  const size_t& unsent_bytes_;
  std::array<Names, kTopics.size()> names_;
  size_t count_ = 0;  // The number of names over all topics.
  std::string messages_;
  bool is_cut_off_ = false;
  fiber::Condition arrived_;
};

}  // namespace mneme::node
