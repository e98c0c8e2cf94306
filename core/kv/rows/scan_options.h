// The options of SCAN. The node that gets the command checks them, and each shard that it asks applies them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "core/kv/rows/text.h"
#include "core/store/tuning.h"

namespace mneme::kv {

// The budget for all glob matches of one command. Each step is work, so the bound on a command's work holds here too.
inline GlobBudget glob_budget(const Tuning& tuning) {
  return {.most_steps = std::min<uint64_t>(GlobBudget().most_steps, tuning.command_work)};
}

struct ScanOptions {
  std::string_view pattern = "*";
  std::optional<std::string_view> type;
  int64_t count = 10;
  // Set by the caller: the option that leaves the values out, or empty if there is none.
  std::string_view names_option;
  bool has_only_names = false;
};

// Parses a cursor as Redis does, with strtoul().
[[nodiscard]] std::optional<uint64_t> parse_cursor(std::string_view text);

// Parses [COUNT n] [MATCH pattern] [TYPE type]. Returns an error text if that fails.
[[nodiscard]] std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options);

// RANGE start end [LIMIT n] [PREFIX]
//
// The keys in [start, end). An empty `end` means no upper bound. With PREFIX the range also includes the keys that
// begin with `end`, so RANGE p p PREFIX lists all keys that begin with p.
struct RangeOptions {
  std::string_view start;
  std::string_view end;
  bool is_prefix = false;
  int64_t limit = INT64_MAX;

  // Returns an error text if the command is wrong.
  [[nodiscard]] std::optional<std::string_view> parse(Args args);
  bool ends_before(std::string_view key) const {
    return !end.empty() && key >= end && !(is_prefix && key.starts_with(end));
  }
};

// A canonical reply to SCAN. The views are into that reply.
struct ScanReply {
  std::string_view cursor;
  size_t count = 0;
  std::string_view keys;  // `count` bulk strings

  static std::optional<ScanReply> parse(std::string_view reply);  // Returns nullopt for an empty reply or an error.
  void put(std::string& out) const;
};

}  // namespace mneme::kv
