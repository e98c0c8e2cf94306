// Takes apart the lines of transcripts and procedures.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <string_view>
#include <vector>

namespace mneme::sim {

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

// 0: the text begins with no digit.
inline uint64_t leading_number(std::string_view text, int base = 10) {
  uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, base);
  return number;
}

}  // namespace mneme::sim
