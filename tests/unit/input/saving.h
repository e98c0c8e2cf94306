// Saves text as editors and shells do, for the tests of the readers.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/hash.h"

namespace mneme::cmd {

// Random numbers that depend only on the seed.
class Dice {
 public:
  explicit Dice(uint64_t seed) : state_(seed) {}
  size_t below(size_t n) { return mix(state_ += 0x9e3779b97f4a7c15u) % n; }
  std::string word(size_t length, std::string_view letters) {
    std::string out;
    while (out.size() < length) out += letters[below(letters.size())];
    return out;
  }

 private:
  uint64_t state_;
};

// Returns `text` with one of three line breaks, and with or without a byte order mark.
inline std::string saved_somehow(std::string_view text, Dice& dice) {
  constexpr std::string_view kBreaks[] = {"\n", "\r\n", "\r"};
  const std::string_view line_break = kBreaks[dice.below(3)];
  std::string bytes = dice.below(2) == 0 ? "" : "\xef\xbb\xbf";
  for (const char c : text) bytes += c == '\n' ? line_break : std::string_view(&c, 1);
  return bytes;
}

// Returns `ascii` in UTF-16 or UTF-32, in either byte order, and with or without a byte order mark.
inline std::string saved_wide(std::string_view ascii, Dice& dice) {
  const size_t width = dice.below(2) == 0 ? 2 : 4;
  const bool is_little_endian = dice.below(2) == 0;
  std::string bytes;
  const auto put = [&](uint32_t code) {
    for (size_t i = 0; i < width; ++i) bytes += static_cast<char>(code >> 8 * (is_little_endian ? i : width - 1 - i));
  };
  if (dice.below(2) == 0) put(0xfeff);
  for (const char c : ascii) put(static_cast<uint8_t>(c));
  return bytes;
}

}  // namespace mneme::cmd
