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

// Returns `ascii` with one of three line breaks, in one of eight encodings.
inline std::string saved_somehow(std::string_view ascii, Dice& dice) {
  constexpr std::string_view kBreaks[] = {"\n", "\r\n", "\r"};
  const std::string_view line_break = kBreaks[dice.below(3)];
  std::string text;
  for (const char c : ascii) text += c == '\n' ? line_break : std::string_view(&c, 1);
  const size_t encoding = dice.below(8);
  if (encoding < 2) return (encoding == 0 ? "" : "\xef\xbb\xbf") + text;
  const size_t width = encoding < 6 ? 2 : 4;
  std::string bytes;
  const auto put = [&](uint32_t code) {
    for (size_t i = 0; i < width; ++i) bytes += static_cast<char>(code >> 8 * (encoding % 2 == 0 ? i : width - 1 - i));
  };
  if (encoding >= 4) put(0xfeff);
  for (const char c : text) put(static_cast<uint8_t>(c));
  return bytes;
}

}  // namespace mneme::cmd
