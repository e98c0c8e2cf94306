// The oracle of a channel: a subscriber gets a message at most once, in the order of its publisher, and only if the
// command or transaction that published the message was executed. While its connection lasts, it gets every executed
// message that was published after its subscription was confirmed.
//
//   ledger.publishing(message, publisher, in_unit, topic);  PUBLISH;  ledger.acknowledged(message) or refused(message);
//   SUBSCRIBE;  ledger.subscribed(subscriber, topic);  ledger.received(subscriber, message);
//   ledger.pending(subscriber);                      // the subscriber waits for these
//   ledger.check_committed(messages);                // when all clients have ended
//
// Publishers and subscribers are connections. Each error is a violation, with the code kCorrupt.
#pragma once

#include <span>

#include "sim/store/model/finding.h"

namespace mneme::sim {

class MessageLedger {
 public:
  // `in_unit` means that a transaction or script publishes the message, and also stores it. The message must reach the
  // subscribers of `topic`; if `topic` is empty, it need not reach anyone.
  void publishing(const std::string& message, uint64_t publisher, bool in_unit, std::string_view topic = {}) {
    const Message state{
        .publisher = publisher, .order = in_order_.size(), .topic = std::string(topic), .in_unit = in_unit};
    if (messages_.emplace(message, state).second) in_order_.push_back(message);
  }

  void acknowledged(const std::string& message) { messages_.at(message).acknowledged = true; }
  void committed(const std::string& message) { messages_.at(message).committed = true; }  // A read has shown it.

  void subscribed(uint64_t subscriber, std::string_view topic) {
    subscribers_[subscriber] = {.topic = std::string(topic), .first = in_order_.size()};
  }

  // The executed messages that the subscriber has not got yet.
  std::vector<std::string> pending(uint64_t subscriber) const {
    return awaited(subscriber, [](const Message& one) { return one.acknowledged || one.committed; });
  }
  // The messages that the subscriber must still get if their unit has committed.
  std::vector<std::string> in_doubt(uint64_t subscriber) const {
    return awaited(subscriber, [](const Message& one) {
      return one.in_unit && !one.acknowledged && !one.committed && !one.refused;
    });
  }

  Result<void> refused(const std::string& message) {
    Message& state = messages_.at(message);
    state.refused = true;
    if (state.received) return wrong_message(message, kNotPublished);
    return {};
  }

  Result<void> received(uint64_t subscriber, const std::string& message) {
    const auto found = messages_.find(message);
    if (found == messages_.end() || found->second.refused) return wrong_message(message, kNotPublished);
    Message& state = found->second;
    state.received = true;
    const std::string last = std::exchange(last_received_[{subscriber, state.publisher}], message);
    if (last == message) return wrong_message(message, "twice");
    if (!last.empty() && messages_.at(last).order > state.order)
      return wrong_message(message, fmt::format("after {}, which the same connection published later", last));
    if (!subscribers_.contains(subscriber)) return {};
    subscribers_[subscriber].received.insert(message);
    const auto skipped = awaited(subscriber, [&](const Message& one) {
      return one.acknowledged && one.publisher == state.publisher && one.order < state.order;
    });
    if (!skipped.empty())
      return wrong_message(message, fmt::format("without {}, which the same connection published earlier", skipped[0]));
    return {};
  }

  // `stored` has the messages that units have stored, which shows whether units with an unknown outcome have committed.
  Result<void> check_committed(const std::vector<std::string>& stored) const {
    const std::set<std::string_view> committed(stored.begin(), stored.end());
    for (const auto& [message, state] : messages_)
      if (state.in_unit && state.received && !committed.contains(message)) return wrong_message(message, kNotPublished);
    return {};
  }

 private:
  static constexpr std::string_view kNotPublished = "although its publication was not executed";

  static Result<void> wrong_message(const std::string& message, std::string_view how) {
    return corrupt("a subscriber got message {} {}", message, how);
  }

  struct Message {
    uint64_t publisher = 0;
    size_t order = 0;  // The position among all messages.
    std::string topic;
    bool in_unit = false;
    bool acknowledged = false;
    bool committed = false;
    bool refused = false;
    bool received = false;  // True if any subscriber has got it.
  };
  struct Subscriber {
    std::string topic;
    size_t first = 0;  // The order of the first message that the subscriber must get.
    std::set<std::string> received;
  };

  template <class Condition>
  std::vector<std::string> awaited(uint64_t subscriber, Condition is_meant) const {
    const Subscriber& state = subscribers_.at(subscriber);
    std::vector<std::string> found;
    for (const std::string& message : std::span(in_order_).subspan(state.first))
      if (const Message& one = messages_.at(message);
          one.topic == state.topic && is_meant(one) && !state.received.contains(message))
        found.push_back(message);
    return found;
  }

  std::map<std::string, Message> messages_;
  std::vector<std::string> in_order_;
  std::map<uint64_t, Subscriber> subscribers_;
  std::map<std::pair<uint64_t, uint64_t>, std::string> last_received_;  // Indexed by subscriber and publisher.
};

}  // namespace mneme::sim
