// Looks into a canonical reply (reply.h) without copying it.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "core/base/text.h"

namespace mneme::protocol {

// The contents of the bulk strings in a canonical reply, or in a part of one.
inline std::vector<std::string_view> bulk_strings_in(std::string_view reply) {
  std::vector<std::string_view> strings;
  for (size_t end = 0; (end = reply.find("\r\n")) != std::string_view::npos;) {
    const std::optional<int64_t> length =
        reply.starts_with('$') ? parse_integer(reply.substr(1, end - 1)) : std::nullopt;
    reply.remove_prefix(end + 2);
    if (length.value_or(-1) < 0) continue;
    strings.push_back(reply.substr(0, static_cast<size_t>(*length)));
    reply.remove_prefix(std::min(strings.back().size() + 2, reply.size()));
  }
  return strings;
}

}  // namespace mneme::protocol
