// The state of the model: each data type as the plainest container that can hold it.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <variant>
#include <vector>

namespace mneme::sim::types {

using Words = std::vector<std::string>;
using List = std::vector<std::string>;
using Hash = std::map<std::string, std::string>;
using Set = std::set<std::string>;
using SortedSet = std::map<std::string, double>;

struct Stream {
  using Id = std::pair<uint64_t, uint64_t>;
  struct Delivery {
    std::string consumer;
    int64_t count = 1;
    int64_t idle_ms = 0;
    bool operator==(const Delivery&) const = default;
  };
  struct Group {
    Id last_delivered;
    Set consumers;
    std::map<Id, Delivery> pending;
    bool operator==(const Group&) const = default;
  };

  std::map<Id, Words> entries;
  std::map<std::string, Group> groups;
  Id last;
  Id last_deleted;  // the greatest id that XDEL has removed
  int64_t added = 0;
  bool operator==(const Stream&) const = default;
};

// The model has no clock. Generated times are years apart, and no run or clock fault comes near this tolerance.
inline constexpr int64_t kTimeToleranceMs = 10'000'000'000;

struct Stored {
  using Value = std::variant<std::string, Hash, List, Set, SortedSet, Stream>;

  Value value;
  int64_t ttl_ms = 0;                            // 0: never expires
  std::map<std::string, int64_t> field_ttls_ms;  // of the fields of a hash that expire

  bool operator==(const Stored&) const = default;

  // Adds `ms` to all times, and removes the fields whose time is then not above `least_ms`. False: the key is gone.
  bool shift_times(int64_t ms, int64_t least_ms = 0) {
    for (auto& [name, field_ttl_ms] : field_ttls_ms) {
      field_ttl_ms += ms;
      if (field_ttl_ms <= least_ms) std::get<Hash>(value).erase(name);
    }
    const bool has_lost = std::erase_if(field_ttls_ms, [&](const auto& field) { return field.second <= least_ms; }) > 0;
    return (ttl_ms == 0 || (ttl_ms += ms) > least_ms) && !(has_lost && std::get<Hash>(value).empty());
  }
};

using Keys = std::map<std::string, Stored>;

// What a server has, and what it knows about the connection of a command.
struct State {
  std::map<int64_t, Keys> databases;
  bool has_script = false;       // the one that SCRIPT LOAD loads
  bool may_have_script = false;  // EVAL has run it, and may forget it
  int64_t selected = 0;
  bool has_old_replies = false;  // as Redis 7.0 and cluster version 3
  bool is_limited = false;       // the user has kLimitedKeys
};

// The keys of the limited user: all but <tag>any.
inline constexpr char kLimitedKeys[] = "~*[^y]";

}  // namespace mneme::sim::types
