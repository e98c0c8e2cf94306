// Checks that a late or repeated command leaves the shard map unchanged, as core/shard/command.h promises.
//
// A node sends a command again if it gets no answer, and the first copy may arrive at any later time. Faults rarely
// delay that copy until the map has moved on. So after each change, this oracle tries earlier commands on a copy of the
// map: the last ones, and one of all.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/shard/map.h"

namespace mneme::sim {

class LateCommands {
 public:
  // `command` has just changed the map to `map`. Returns a sentence about a violation, or nothing.
  std::optional<std::string> changed(const shard::Map& map, const shard::Command& command);

 private:
  struct Earlier {
    shard::Command command;
    uint64_t version;  // of the map that it has made
  };
  static std::optional<std::string> try_again(const shard::Map& map, const Earlier& earlier);

  std::vector<Earlier> earlier_;
};

}  // namespace mneme::sim
