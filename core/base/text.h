// Text helpers that give the same result in every locale: they know only ASCII letters and digits.
#pragma once

#include <algorithm>
#include <charconv>
#include <concepts>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace mneme {

[[nodiscard]] constexpr bool is_digit(char c) { return c >= '0' && c <= '9'; }

// Changes only the letters A to Z.
[[nodiscard]] constexpr char to_lower(char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c + ('a' - 'A')) : c; }

// The value of a hexadecimal digit, or -1 for any other character.
[[nodiscard]] constexpr int hex_value(char c) {
  if (is_digit(c)) return c - '0';
  c = to_lower(c);
  return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

// True if the texts are equal when the upper and lower case of ASCII letters are treated as equal.
[[nodiscard]] constexpr bool equals_ignoring_case(std::string_view a, std::string_view b) {
  if (a.size() != b.size()) return false;
  for (size_t i = 0; i < a.size(); ++i) {
    if (to_lower(a[i]) != to_lower(b[i])) return false;
  }
  return true;
}

// Removes spaces, tabs and line breaks from both ends.
[[nodiscard]] constexpr std::string_view without_blanks(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

// Removes a number from the start of `text`: digits, and for a signed type an optional '-'. Returns nothing, and leaves
// `text` as it is, if no digit is there or the number does not fit. Results of commands depend on this syntax.
template <std::integral Number>
[[nodiscard]] std::optional<Number> take_whole_number(std::string_view& text, int base = 10) {
  Number number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  if (error != std::errc()) return std::nullopt;
  text.remove_prefix(static_cast<size_t>(end - text.data()));
  return number;
}

// The same for a text that has nothing but the number.
template <std::integral Number>
[[nodiscard]] std::optional<Number> whole_number(std::string_view text, int base = 10) {
  const std::optional<Number> number = take_whole_number<Number>(text, base);
  return text.empty() ? number : std::nullopt;
}

// Parses an integer as Redis's string2ll does: only the form in which the number would be printed is accepted, so no
// plus sign, leading zero, space or "-0". INCR depends on this. Inline, because each word of a request has a length.
[[nodiscard]] inline std::optional<int64_t> parse_integer(std::string_view text) {
  const bool negative = text.starts_with('-');
  const std::string_view digits = text.substr(negative ? 1 : 0);
  if (text == "0") return 0;
  if (digits.empty() || digits.size() > 19 || digits[0] < '1') return std::nullopt;
  uint64_t magnitude = 0;  // cannot overflow: at most 19 digits
  for (const char c : digits) {
    if (!is_digit(c)) return std::nullopt;
    magnitude = magnitude * 10 + static_cast<uint64_t>(c - '0');
  }
  if (magnitude > uint64_t{INT64_MAX} + (negative ? 1 : 0)) return std::nullopt;
  return static_cast<int64_t>(negative ? -magnitude : magnitude);
}

// Formats a duration in nanoseconds, which must not be negative, as seconds with three decimals: "12.345 s".
[[nodiscard]] std::string format_seconds(int64_t ns);

// Returns "; the nearest is 'X'" for error messages, where X is the one of `known` that is nearest to a mistyped
// `word`. Returns "" if none is near. A letter that is added, missing, wrong or swapped with the next is one mistake; a
// word of n letters may have 1 + n/4 of them.
[[nodiscard]] std::string suggestion(std::string_view word, std::span<const std::string_view> known);

}  // namespace mneme
