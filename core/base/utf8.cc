#include "core/base/utf8.h"

#include <algorithm>
#include <cstdint>

namespace mneme {

Utf8Character first_character(std::string_view text) {
  if (text.empty()) return {};
  const auto first = static_cast<uint8_t>(text.front());
  if (first < 0x80) return {first, 1};
  if (first < 0xc2 || first > 0xf4) return {};
  const size_t length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
  if (text.size() < length) return {};
  char32_t code = first & (0x7fu >> length);
  for (const char next : text.substr(1, length - 1)) {
    if ((static_cast<uint8_t>(next) & 0xc0) != 0x80) return {};
    code = code << 6 | (static_cast<uint8_t>(next) & 0x3fu);
  }
  const char32_t least = length == 4 ? 0x10000 : length == 3 ? 0x800 : 0x80;
  if (code < least || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff)) return {};
  return {code, length};
}

size_t utf8_prefix_bytes(std::string_view text) {
  size_t valid = 0;
  while (const size_t bytes = first_character(text.substr(valid)).bytes) valid += bytes;
  return valid;
}

void append_utf8(std::string& out, char32_t code) {
  if (code < 0x80) {
    out += static_cast<char>(code);
    return;
  }
  int more = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  out += static_cast<char>((0xff80u >> more) | (code >> (6 * more)));
  while (more-- > 0) out += static_cast<char>(0x80 | ((code >> (6 * more)) & 0x3f));
}

Result<void> refuse_wide_encoding(std::string_view head) {
  // A UTF-16 or UTF-32 file begins with a byte order mark, or with an ASCII character, which then has zero bytes.
  const std::string_view start = head.substr(0, 2);
  if (start != "\xff\xfe" && start != "\xfe\xff" && !start.contains('\0')) return {};
  return fail(ErrorCode::kInvalid, "is UTF-16, UTF-32 or binary; save it as UTF-8");
}

Result<std::string_view> text_of_file(std::string_view bytes, std::string& storage) {
  TRY(refuse_wide_encoding(bytes));
  while (bytes.starts_with(kByteOrderMark)) bytes.remove_prefix(kByteOrderMark.size());
  if (bytes.contains('\n') || !bytes.contains('\r')) return bytes;
  storage = bytes;
  std::ranges::replace(storage, '\r', '\n');
  return storage;
}

std::string_view take_line(std::string_view& rest) {
  std::string_view line = rest.substr(0, rest.find('\n'));
  rest.remove_prefix(std::min(line.size() + 1, rest.size()));
  while (line.ends_with('\r')) line.remove_suffix(1);
  return line;
}

}  // namespace mneme
