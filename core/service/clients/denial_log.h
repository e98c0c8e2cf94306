// The refused logins and commands of this node, for ACL LOG.
#pragma once

#include <array>
#include <deque>
#include <string>
#include <string_view>

#include "core/base/time.h"

namespace mneme::node {

enum class DenialReason : uint8_t { kAuth, kCommand, kKey, kChannel, kDatabase };
inline constexpr std::array<std::string_view, 5> kDenialReasons{"auth", "command", "key", "channel", "database"};

class DenialLog {
 public:
  static constexpr size_t kMaxEntries = 128;
  static constexpr size_t kMaxTextBytes = 1024;  // Each text of an entry is cut to this length.
  static constexpr Duration kGroupingTime = 1min;

  struct Entry {
    DenialReason reason;
    std::string_view context;  // "toplevel", "multi" or "lua"
    std::string object;        // the command, key or channel
    std::string user;
    std::string client;  // The client's line in CLIENT LIST.
    Instant at;
    uint64_t count = 1;
  };

  // If an entry of the last kGroupingTime differs only in client and time, replaces it and adds its count.
  void add(Entry entry);
  void clear() { entries_.clear(); }
  const std::deque<Entry>& entries() const { return entries_; }  // newest first

 private:
  std::deque<Entry> entries_;
};

}  // namespace mneme::node
