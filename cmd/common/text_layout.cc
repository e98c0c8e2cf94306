#include "cmd/common/text_layout.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"

namespace mneme::cmd {

std::string grouped(uint64_t number) {
  std::string digits = std::to_string(number);
  for (auto at = static_cast<ptrdiff_t>(digits.size()) - 3; at > 0; at -= 3)
    digits.insert(static_cast<size_t>(at), 1, ',');
  return digits;
}

std::string wrapped(std::string_view text, size_t indent) {
  constexpr size_t kColumns = 100;
  std::string out;
  size_t room = kColumns;
  while (text.size() > room) {
    size_t end = text.rfind(' ', room);
    while (end != text.npos && end > 0 && without_blanks(text.substr(end)).starts_with("::"))  // see safe_line()
      end = text.rfind(' ', end - 1);
    if (end == text.npos || end <= text.find_first_not_of(' ')) break;  // the next word is longer than a line
    out += fmt::format("{}\n{:{}}", text.substr(0, end), "", indent);
    text.remove_prefix(end + 1);
    room = kColumns - indent;
  }
  out += text;
  return out;
}

std::string indented(std::string_view lines) {
  std::string out;
  for (int n = 0; !lines.empty() && n < 40; ++n) {
    const size_t end = std::min(lines.find('\n'), lines.size());
    out += wrapped(fmt::format("    {}", lines.substr(0, end)), 8) + "\n";
    lines.remove_prefix(std::min(end + 1, lines.size()));
  }
  return out;
}

}  // namespace mneme::cmd
