// Says which commands a race may send. That depends on how much of the store belongs to the race alone.
#pragma once

#include <array>

#include "sim/store/clients/races/history.h"

namespace mneme::sim::races {

struct Arena {
  enum class Share : uint8_t {
    kKeys,       // Only keys and indexes with the race's name.
    kDatabases,  // Both databases, which are empty at first.
    kStore,      // Everything, also scripts, users and settings. The store is empty at first.
  };

  std::string name;  // Begins the names of the race's keys and indexes. Letters and digits, unique in the run.
  Share share = Share::kStore;
  std::array<uint8_t, 2> databases = {0, 1};  // Connections begin in the first one.
  bool may_swap = true;                       // False if SWAPDB would abort the WATCH of another client.
  bool has_newest_version = true;             // Otherwise nodes may read paths and queries as the last release did.
  bool has_true_clocks = true;                // Otherwise a time to live may end at any time, or never.
  bool may_evict = false;                     // If set, any key with a time to live may vanish.

  // arena.cc also lists the few commands that no race draws.
  bool allows(const kv::CommandSpec& row) const;
};

}  // namespace mneme::sim::races
