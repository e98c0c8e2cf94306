// The categories of commands, such as @read, as Redis 7.0 has them. They follow from a row's flags and group.
//
// Each replica checks a script's commands itself. So a released command of the store may change its categories only
// with the cluster version.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "core/kv/command.h"

namespace mneme::acl {

inline constexpr auto kCategoryNames = std::to_array<std::string_view>(
    {"keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
     "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
     "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"});

using Categories = uint32_t;  // one bit for each of kCategoryNames

// `name` may have any case. 0: there is no such category.
constexpr Categories find_category(std::string_view name) {
  for (size_t i = 0; i < kCategoryNames.size(); ++i)
    if (equals_ignoring_case(name, kCategoryNames[i])) return Categories{1} << i;
  return 0;
}

[[nodiscard]] Categories categories_of(const kv::CommandSpec& spec);

}  // namespace mneme::acl
