// Makes users' text safe to print inside one line of a terminal or of a CI log.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace mneme {

// Returns `text` with escapes for all bytes that could end the line, move the cursor or reorder what is shown: control
// characters, Unicode's line separators and direction overrides, and bytes that are not UTF-8. Other UTF-8 stays.
//
//   "a\n::error::b"  ->  a\n::error::b, with a backslash and an n;   ESC  ->  \x1b
//
// Backslashes stay, so a second call changes nothing. Text beyond `max_bytes` is replaced by "...".
[[nodiscard]] std::string printable(std::string_view text, size_t max_bytes = std::string_view::npos);

}  // namespace mneme
