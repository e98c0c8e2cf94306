// The categories of commands, such as @read, as Redis 7.0 has them. They follow from a row's flags, group and subject.
//
// Each replica checks a script's commands itself. So a released command of the store may change its categories only
// with the cluster version.
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "core/kv/rows/text.h"

namespace mneme::kv {
struct CommandSpec;
}  // namespace mneme::kv

namespace mneme::acl {

inline constexpr auto kCategoryNames = std::to_array<std::string_view>(
    {"keyspace", "read",        "write",      "set",         "sortedset", "list",  "hash",  "string",
     "bitmap",   "hyperloglog", "geo",        "stream",      "pubsub",    "admin", "fast",  "slow",
     "blocking", "dangerous",   "connection", "transaction", "scripting", "json",  "search"});

using Categories = uint32_t;  // one bit for each of kCategoryNames

// Ignores case. Returns 0 if there is no such category.
constexpr Categories find_category(std::string_view name) {
  for (size_t i = 0; i < kCategoryNames.size(); ++i)
    if (equals_ignoring_case(name, kCategoryNames[i])) return Categories{1} << i;
  return 0;
}

// For kv::CommandTraits::subject. An unknown name does not compile.
consteval Categories categories(std::initializer_list<std::string_view> names) {
  Categories all = 0;
  for (const std::string_view name : names) {
    if (find_category(name) == 0) std::unreachable();
    all |= find_category(name);
  }
  return all;
}

[[nodiscard]] Categories categories_of(const kv::CommandSpec& spec);

}  // namespace mneme::acl
