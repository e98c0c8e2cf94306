// The state of the model: each data type as the plainest container that can hold it.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include "sim/store/model/commands/clock.h"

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
    Moment at;
    int64_t count = 1;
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

struct Document {
  std::string text;  // JSON without blanks
  bool operator==(const Document&) const = default;
};

struct Stored {
  using Value = std::variant<std::string, Hash, List, Set, SortedSet, Stream, Document>;

  Value value;
  Deadline deadline;
  std::map<std::string, Moment> field_deadlines;  // Only for the fields of a hash that expire.

  bool operator==(const Stored&) const = default;
  const char* type() const {
    return std::array{"string", "hash", "list", "set", "zset", "stream", "ReJSON-RL"}[value.index()];
  }

  // Removes the fields that have certainly expired at `ms`. Returns false if the key is gone.
  bool expire(int64_t ms) {
    const size_t lost = std::erase_if(field_deadlines, [&](const auto& field) {
      return field.second.ms.max_value <= ms && std::get<Hash>(value).erase(field.first) > 0;
    });
    return !(deadline && deadline->ms.max_value <= ms) && !(lost > 0 && std::get<Hash>(value).empty());
  }
};

using Keys = std::map<std::string, Stored>;

// What a command or the passing of time has done to a key.
struct Effect {
  int64_t database = 0;
  std::string key;
  std::string event;        // the keyspace notification; empty for FLUSHDB and SWAPDB, which cause none
  bool changes_key = true;  // If set, WATCH and CLIENT TRACKING must notice.
  bool is_by_time = false;
};

struct Effects {
  std::vector<Effect> all;  // in order
  Words messages;           // The published messages.
  bool are_known = true;    // False if the model could not tell whether a command has had an effect.
  bool has_replaced_database = false;
};

// What a server has, and what it knows about the connection of a command.
struct State {
  std::map<int64_t, Keys> databases;
  Clock clock;
  Effects effects;
  bool has_script = false;       // Whether the server has the one script that generated SCRIPT LOADs load.
  bool may_have_script = false;  // EVAL has run that script, and the server may have forgotten it.
  int64_t selected = 0;
  bool has_old_replies = false;  // Replies are those of Redis 7.0 and cluster version 3.
  bool is_limited = false;       // the user has kLimitedKeys
};

// The keys of the limited user: all but <tag>any.
inline constexpr char kLimitedKeys[] = "~*[^y]";

}  // namespace mneme::sim::types
