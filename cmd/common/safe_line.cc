#include "cmd/common/safe_line.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>

#include "core/base/printable.h"

namespace mneme::cmd {

namespace {

std::string with_second_byte_escaped(std::string_view text, std::string_view word) {
  std::string out;
  for (size_t at = text.find(word); at != text.npos; at = text.find(word)) {
    out += fmt::format("{}\\x{:02x}", text.substr(0, at + 1), static_cast<uint8_t>(word[1]));
    text.remove_prefix(at + 2);
  }
  return out.append(text);
}

}  // namespace

std::string without_ci_commands(std::string line) {
  // GitHub Actions skips blanks before "::", also those of Unicode, so all bytes beyond ASCII count as blanks.
  const auto first = std::ranges::find_if(line, [](unsigned char c) { return c > ' ' && c < 0x80; });
  if (std::string_view(first, line.end()).starts_with("::")) line.replace(first, first + 1, "\\x3a");
  for (const std::string_view command : {"##[", "##vso[", "##teamcity["})
    if (line.contains(command)) line = with_second_byte_escaped(line, command);
  return line;
}

std::string safe_line(std::string_view text) { return without_ci_commands(printable(text)); }

}  // namespace mneme::cmd
