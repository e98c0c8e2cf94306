// Takes text apart, and shortens it for people.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "core/base/text.h"

namespace mneme::sim {

inline constexpr const char* kBankOverShards = "east:";  // its accounts 0, 1 and 2 have no hash tag
// A part of the error message for a transaction that is too large.
inline constexpr std::string_view kCrossShardLimit = "for keys of several shards";

// Removes the text up to the first separator, and the separator. Returns the former; without a separator, all text.
inline std::string_view take_until(std::string_view& text, std::string_view separator) {
  const std::string_view taken = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), taken.size() + separator.size()));
  return taken;
}

inline std::vector<std::string_view> split_at(std::string_view text, std::string_view separator) {
  std::vector<std::string_view> parts;
  while (text.contains(separator)) parts.push_back(take_until(text, separator));
  parts.push_back(text);
  return parts;
}

// Returns 0 if the text does not begin with a digit.
inline uint64_t leading_number(std::string_view text, int base = 10) {
  return take_whole_number<uint64_t>(text, base).value_or(0);
}

inline std::string abridged(std::string_view text, size_t max_bytes) {
  return fmt::format("{}{}", text.substr(0, max_bytes), text.size() > max_bytes ? "..." : "");
}

// `also` has printable characters that need an escape, too.
inline std::string escaped(std::string_view bytes, std::string_view also = {}) {
  std::string text;
  for (const char c : bytes)
    text += c == '\r'                                ? "\\r"
            : c == '\n'                              ? "\\n"
            : c < ' ' || c > '~' || also.contains(c) ? fmt::format("\\x{:02x}", static_cast<uint8_t>(c))
                                                     : std::string(1, c);
  return text;
}

inline std::string shown_word(std::string_view word) { return abridged(escaped(word.substr(0, 41)), 40); }

}  // namespace mneme::sim
