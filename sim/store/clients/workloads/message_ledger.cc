#include "sim/store/clients/workloads/message_ledger.h"

#include <fmt/format.h>

#include <set>
#include <utility>

namespace mneme::sim {

namespace {

constexpr std::string_view kNotPublished = "although its publication was not executed";

auto wrong_message(const std::string& message, std::string_view how) {
  return fail(ErrorCode::kCorrupt, fmt::format("a subscriber got message {} {}", message, how));
}

}  // namespace

void MessageLedger::publishing(const std::string& message, uint64_t publisher, bool in_unit) {
  messages_.emplace(message, Message{.publisher = publisher, .order = messages_.size(), .in_unit = in_unit});
}

Result<void> MessageLedger::refused(const std::string& message) {
  Message& state = messages_.at(message);
  state.refused = true;
  if (state.received) return wrong_message(message, kNotPublished);
  return {};
}

Result<void> MessageLedger::received(uint64_t subscriber, const std::string& message) {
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

Result<void> MessageLedger::check_committed(const std::vector<std::string>& stored) const {
  const std::set<std::string_view> committed(stored.begin(), stored.end());
  for (const auto& [message, state] : messages_)
    if (state.in_unit && state.received && !committed.contains(message)) return wrong_message(message, kNotPublished);
  return {};
}

}  // namespace mneme::sim
