// The part of KvModel (model.h) for lists, sets, sorted sets and streams in several databases. Each collection is a
// vector, and the model keeps all its versions.
//
// The model knows the forms of commands that workloads/collections.cc sends: scores are integers, ranges cover the
// whole collection, a stream's id is a single number, and the name of a key decides its type.
#pragma once

#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/base/ids.h"

namespace mneme::sim {

class CollectionModel {
 public:
  static constexpr std::string_view kPrefix = "model:";  // of all keys
  using Command = std::span<const std::string_view>;
  using Element = std::pair<int64_t, std::string>;  // score, id or 0; and the member or value
  struct Collection {
    bool exists() const { return !elements.empty() || last_id != 0; }

    std::vector<Element> elements;
    int64_t last_id = 0;  // of a stream
  };

  // Both return the canonical reply; nothing: the model does not know the command. Indexes of writes must not decrease.
  std::optional<std::string> execute(LogIndex index, uint8_t database, Command command);
  std::optional<std::string> read(LogIndex at, uint8_t database, Command command) const;
  void flush(LogIndex index, uint8_t database);
  // The model of a split child, which begins with the present state.
  CollectionModel child() const;

 private:
  using Key = std::pair<uint8_t, std::string>;  // database and name
  Collection get(const Key& key, LogIndex at) const;

  std::map<Key, std::map<LogIndex, Collection>> keys_;  // each version by the index from which it holds
};

}  // namespace mneme::sim
