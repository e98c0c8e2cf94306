// Writes JSON strings. This folder formats JSON by hand, because it only needs numbers and strings.
#pragma once

#include <fmt/format.h>

#include <string>
#include <string_view>

namespace mneme::node {

// Escapes each byte that is not printable ASCII, so the result is valid JSON for any text.
[[nodiscard]] inline std::string json_string(std::string_view text) {
  std::string out = "\"";
  for (char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\')
      out += {'\\', c};
    else if (byte < 0x20 || byte > 0x7e)
      out += fmt::format("\\u{:04x}", byte);
    else
      out += c;
  }
  return out + '"';
}

}  // namespace mneme::node
