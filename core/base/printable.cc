#include "core/base/printable.h"

#include <fmt/format.h>

#include <cstdint>

namespace mneme {

namespace {

// The length of the UTF-8 character at the start of `text` if a terminal shows it as a character; otherwise 0.
size_t visible_character_bytes(std::string_view text) {
  const auto first = static_cast<uint8_t>(text.front());
  if (first < 0x80) return first >= 0x20 && first != 0x7f ? 1 : 0;
  if (first < 0xc2 || first > 0xf4) return 0;
  const size_t length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
  if (text.size() < length) return 0;
  uint32_t code = first & (0x7fu >> length);
  for (const char next : text.substr(1, length - 1)) {
    if ((static_cast<uint8_t>(next) & 0xc0) != 0x80) return 0;
    code = code << 6 | (static_cast<uint8_t>(next) & 0x3fu);
  }
  const uint32_t least = length == 4 ? 0x10000 : length == 3 ? 0x800 : 0xa0;  // 0x80 to 0x9f are controls
  const bool invalid = code < least || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff);
  const bool changes_layout = (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
  return invalid || changes_layout ? 0 : length;
}

}  // namespace

std::string printable(std::string_view text, size_t max_bytes) {
  std::string shown;
  for (size_t at = 0; at < text.size();) {
    if (at >= max_bytes) return shown + "...";
    if (const size_t length = visible_character_bytes(text.substr(at))) {
      shown += text.substr(at, length);
      at += length;
      continue;
    }
    switch (const char byte = text[at++]) {
      case '\n': shown += "\\n"; break;
      case '\r': shown += "\\r"; break;
      case '\t': shown += "\\t"; break;
      default: shown += fmt::format("\\x{:02x}", static_cast<uint8_t>(byte));
    }
  }
  return shown;
}

}  // namespace mneme
