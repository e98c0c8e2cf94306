// UTF-8, the one encoding of the files that users write and of the text that programs print.
//
//   std::string storage;
//   std::string_view rest = TRY(text_of_file(bytes, storage));
//   while (!rest.empty()) use(take_line(rest));
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/base/error.h"

namespace mneme {

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";

struct Utf8Character {
  char32_t code = 0;
  size_t bytes = 0;  // 0: no well-formed character
};
[[nodiscard]] Utf8Character first_character(std::string_view text);

// The number of bytes at the start of `text` that are well-formed UTF-8.
[[nodiscard]] size_t utf8_prefix_bytes(std::string_view text);

void append_utf8(std::string& out, char32_t code);

// Fails with kInvalid if a file that begins with `head` is UTF-16 or UTF-32. The caller puts the file's name in front
// of the error message.
Result<void> refuse_wide_encoding(std::string_view head);

// Returns the text of a file without its byte order mark, and with lines that end in LF or CR LF. The result points
// into `bytes` or `storage`. Fails like refuse_wide_encoding(). Other bytes that are not UTF-8 stay, because the parser
// knows where they matter, and names their line.
Result<std::string_view> text_of_file(std::string_view bytes, std::string& storage);

// Removes the first line from `rest`, and returns it without its line break.
std::string_view take_line(std::string_view& rest);

}  // namespace mneme
