// The options of SCAN. The node that gets the command checks them, and each shard that it asks applies them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

#include "core/kv/text.h"
#include "core/store/tuning.h"

namespace mneme::kv {

// For all matches of one command. Each step is work, so the bound on a command's work holds here too.
inline GlobBudget glob_budget(const Tuning& tuning) {
  return {.most_steps = std::min<uint64_t>(GlobBudget().most_steps, tuning.command_work)};
}

struct ScanOptions {
  std::string_view pattern = "*";
  std::optional<std::string_view> type;
  int64_t count = 10;
  std::string_view names_option;  // set by the caller: the option that leaves the values out; empty: there is none
  bool has_only_names = false;
};

// Parses a cursor as Redis does, with strtoul().
[[nodiscard]] std::optional<uint64_t> parse_cursor(std::string_view text);

// Parses [COUNT n] [MATCH pattern] [TYPE type]. Returns an error text if that fails.
[[nodiscard]] std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options);

}  // namespace mneme::kv
