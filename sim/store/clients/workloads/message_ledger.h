// The oracle of a channel: a subscriber gets a message at most once, in the order of its publisher, and only if the
// command or transaction that published the message was executed. Messages may be lost.
//
//   ledger.publishing(message, publisher, in_unit);  PUBLISH;  if (certainly not executed) ledger.refused(message);
//   ledger.received(subscriber, message);
//   ledger.check_committed(messages);                // when all clients have ended
//
// Publishers and subscribers are connections. Each error is a violation, with the code kCorrupt.
#pragma once

#include "sim/store/model/finding.h"

namespace mneme::sim {

class MessageLedger {
 public:
  // `in_unit`: a transaction or script publishes the message, and also stores it.
  void publishing(const std::string& message, uint64_t publisher, bool in_unit) {
    messages_.emplace(message, Message{.publisher = publisher, .order = messages_.size(), .in_unit = in_unit});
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
    return {};
  }

  // `stored`: the messages that units have stored. This decides about units whose outcome was unknown.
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
    size_t order = 0;  // among all messages
    bool in_unit = false;
    bool refused = false;
    bool received = false;
  };

  std::map<std::string, Message> messages_;
  std::map<std::pair<uint64_t, uint64_t>, std::string> last_received_;  // by subscriber and publisher
};

}  // namespace mneme::sim
