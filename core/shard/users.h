// The cluster's users, as the shard map keeps them. The map does not interpret their rules; core/service/admin does.
//
// Users are in the map because every node needs them, also without a majority, and every node has and saves the map.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/shard/table.h"

namespace mneme::shard {

struct StoredUser {
  std::string name;
  std::string rules;     // In the form of ACL LIST, so passwords are hashed.
  uint64_t created = 0;  // the revision that has added the user; tells it from a deleted one with the same name

  bool operator==(const StoredUser&) const = default;
};

struct Users {
  uint64_t revision = 0;                // rises by one with each change
  std::vector<Shared<StoredUser>> all;  // sorted by name

  const StoredUser* find(std::string_view name) const;  // Null if the user is unknown.
  bool operator==(const Users&) const = default;
};

}  // namespace mneme::shard
