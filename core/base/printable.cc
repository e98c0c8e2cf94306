#include "core/base/printable.h"

#include <fmt/format.h>

#include <cstdint>

#include "core/base/utf8.h"

namespace mneme {

namespace {

// The length of the UTF-8 character at the start of `text` if a terminal shows it as a character; otherwise 0.
size_t visible_character_bytes(std::string_view text) {
  const auto [code, length] = first_character(text);
  const bool is_control = code < 0x20 || (code >= 0x7f && code < 0xa0);
  const bool changes_layout = (code >= 0x2028 && code <= 0x202e) || (code >= 0x2066 && code <= 0x2069);
  return is_control || changes_layout ? 0 : length;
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
