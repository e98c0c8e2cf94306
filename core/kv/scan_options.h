// The options of SCAN. The node that gets the command checks them, and each shard that it asks applies them.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "core/kv/text.h"

namespace mneme::kv {

struct ScanOptions {
  std::string_view pattern = "*";
  bool strings = true;  // TYPE is absent or "string", the only type of values
  int64_t count = 10;
};

// Parses [COUNT n] [MATCH pattern] [TYPE type]. Returns an error text if that fails.
[[nodiscard]] std::optional<std::string_view> parse_scan_options(Args words, ScanOptions& options);

}  // namespace mneme::kv
