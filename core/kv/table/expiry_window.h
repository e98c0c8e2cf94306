// The keys of a table that expire next, ordered by expiry, space and key. For a timed hash, the expiry is
// Value::due_ms().
//
// The window has exactly the keys before its horizon. All later ones are found in the expiry entries of the runs
// (core/kv/stored/layout.h) when the window is empty and log time reaches the horizon. So its memory is bounded, and
// the order in which keys are removed does not depend on its size.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "core/kv/state/spaces.h"

namespace mneme::kv {

struct ExpiryWindow {
  struct Item {
    int64_t expire_at_ms = 0;
    Space space = 0;
    std::string key;
    auto operator<=>(const Item&) const = default;
  };

  std::set<Item> items;
  std::optional<Item> horizon;  // Unset if the window has all keys that expire.

  bool covers(int64_t expire_at_ms, Space space, std::string_view key) const {
    return !horizon ||
           std::tie(expire_at_ms, space, key) < std::tie(horizon->expire_at_ms, horizon->space, horizon->key);
  }
  void add(int64_t expire_at_ms, Space space, std::string_view key) {
    if (covers(expire_at_ms, space, key)) items.insert({expire_at_ms, space, std::string(key)});
  }
  void remove(int64_t expire_at_ms, Space space, std::string_view key) {
    if (covers(expire_at_ms, space, key)) items.erase({expire_at_ms, space, std::string(key)});
  }
  // Removes and returns the items for which takes(item) is true.
  template <class Fn>
  std::set<Item> take_if(Fn takes) {
    std::set<Item> taken;
    for (auto next = items.begin(); next != items.end();)
      if (const auto item = next++; takes(*item)) taken.insert(items.extract(item));
    return taken;
  }
  // Moves the horizon back until at most `size` keys are before it.
  void trim(size_t size) {
    while (items.size() > size) horizon = std::move(items.extract(std::prev(items.end())).value());
  }
  // A lower bound on the expiry of all keys, or INT64_MAX if no key expires.
  int64_t first_ms() const {
    if (!items.empty()) return items.begin()->expire_at_ms;
    return horizon ? horizon->expire_at_ms : INT64_MAX;
  }
  // True if the next keys must be loaded from the runs.
  bool is_used_up(int64_t log_time_ms) const { return items.empty() && first_ms() <= log_time_ms; }
};

}  // namespace mneme::kv
