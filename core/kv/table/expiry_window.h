// The keys of a table that expire next, ordered by expiry and then by key.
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
#include <utility>

namespace mneme::kv {

struct ExpiryWindow {
  using Item = std::pair<int64_t, std::string>;  // expiry and key

  std::set<Item> items;
  std::optional<Item> horizon;  // nothing: the window has all keys that expire

  bool covers(int64_t expire_at_ms, std::string_view key) const {
    return !horizon || std::pair(expire_at_ms, key) < std::pair(horizon->first, std::string_view(horizon->second));
  }
  void add(int64_t expire_at_ms, std::string_view key) {
    if (covers(expire_at_ms, key)) items.emplace(expire_at_ms, key);
  }
  void remove(int64_t expire_at_ms, std::string_view key) {
    if (covers(expire_at_ms, key)) items.erase(Item(expire_at_ms, key));
  }
  // Moves the horizon back until at most `size` keys are before it.
  void trim(size_t size) {
    while (items.size() > size) horizon = std::move(items.extract(std::prev(items.end())).value());
  }
  // No key expires earlier. INT64_MAX: no key expires.
  int64_t first_ms() const {
    if (!items.empty()) return items.begin()->first;
    return horizon ? horizon->first : INT64_MAX;
  }
};

}  // namespace mneme::kv
