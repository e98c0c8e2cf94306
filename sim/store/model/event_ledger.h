// Compares keyspace notifications with the effects that the model predicts. Only the events of one key have an order.
//
// The store removes what has expired at a moment of its choice, and a hash in several steps. So `expired` and
// `hexpired` may come at any time. They must come if no later write may have removed the key instead.
#pragma once

#include <deque>

#include "sim/store/model/commands/values.h"
#include "sim/store/model/finding.h"

namespace mneme::sim {

// Parses a message on __keyspace@0__:KEY or __keyevent@0__:EVENT.
inline types::Effect event_of(std::string_view channel, std::string message) {
  const bool is_by_key = take_until(channel, "@") == "__keyspace";
  const auto database = static_cast<int64_t>(leading_number(take_until(channel, ":")));
  types::Effect event{database, std::string(channel), std::move(message)};
  if (!is_by_key) std::swap(event.key, event.event);
  return event;
}

class EventLedger {
 public:
  explicit EventLedger(const types::Effects& effects) {
    for (const types::Effect& effect : effects.all) {
      std::deque<types::Effect>& due = keys_[{effect.database, effect.key}].due;
      if (!due.empty() && due.back().is_by_time) due.pop_back();
      if (!effect.event.empty() && !(effect.is_by_time && effects.has_replaced_database)) due.push_back(effect);
    }
  }

  Violation take(const types::Effect& event) {
    auto& [due, last] = keys_[{event.database, event.key}];
    const bool is_expiry = event.event.ends_with("expired");
    const bool ends_hash = std::exchange(last, event.event) == "hexpired" && event.event == "del";
    if (!due.empty() && (due[0].is_by_time ? is_expiry : due[0].event == event.event))
      due.pop_front();
    else if (!is_expiry && !ends_hash)
      return fmt::format("{} of database {} gets the event '{}' instead of {}", event.key, event.database, event.event,
                         due.empty() ? "none" : "'" + due[0].event + "'");
    return {};
  }

  // Returns an event that is still due, or null if all have come.
  const types::Effect* missing() const {
    for (const auto& [name, key] : keys_)
      if (!key.due.empty()) return &key.due.front();
    return nullptr;
  }

 private:
  struct Key {
    std::deque<types::Effect> due;
    std::string last;  // The last event that has come.
  };

  std::map<std::pair<int64_t, std::string>, Key> keys_;
};

}  // namespace mneme::sim
