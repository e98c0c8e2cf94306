// The options of SCAN. The node that gets the command checks them, and each shard that it asks applies them.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/base/limits.h"
#include "core/kv/text.h"

namespace mneme::kv {

struct ScanOptions {
  std::string_view pattern = "*";
  std::optional<std::string_view> type;
  int64_t count = 10;
};

// Parses a cursor as Redis does, with strtoul().
[[nodiscard]] std::optional<uint64_t> parse_cursor(std::string_view text);

// Parses [COUNT n] [MATCH pattern] [TYPE type]. Returns an error text if that fails.
[[nodiscard]] std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options);

}  // namespace mneme::kv
