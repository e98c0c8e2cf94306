#include "core/kv/commands/score.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <memory>

#include "core/base/text.h"

namespace mneme::kv {

namespace {

// Removes a leading sign. True if it was a minus.
bool take_sign(std::string_view& text) {
  const bool is_negative = text.starts_with('-');
  if (is_negative || text.starts_with('+')) text.remove_prefix(1);
  return is_negative;
}

// For a well-formed number that no double can hold: whether it is too large, rather than too small.
bool is_too_large(std::string_view number, bool is_hex) {
  const std::string_view digits = number.substr(0, number.find_first_of(is_hex ? "pP" : "eE"));
  std::string_view exponent_text = number.substr(std::min(digits.size() + 1, number.size()));
  const bool is_negative = take_sign(exponent_text);
  int64_t exponent = 0;
  for (const char digit : exponent_text) exponent = std::min<int64_t>(exponent * 10 + (digit - '0'), INT32_MAX);
  const auto point = static_cast<int64_t>(std::min(digits.find('.'), digits.size()));
  const auto first = static_cast<int64_t>(digits.find_first_not_of("0."));
  return (point - first) * (is_hex ? 4 : 1) + (is_negative ? -exponent : exponent) > 0;
}

// The syntax of strtod(). from_chars() knows neither the plus sign nor the prefix 0x.
std::optional<double> parse_c_double(std::string_view text, OutOfRange out_of_range) {
  const bool is_negative = take_sign(text);
  const bool is_hex = text.size() > 2 && equals_ignoring_case(text.substr(0, 2), "0x");
  if (is_hex) {
    text.remove_prefix(2);
    // Some versions of from_chars() accept two signs before a binary exponent.
    if ((hex_value(text[0]) < 0 && text[0] != '.') || text.contains("+-")) return std::nullopt;
  }
  if (text.empty() || text[0] == '-') return std::nullopt;
  double number = 0;
  const char* end = std::to_address(text.end());
  const auto parsed = std::from_chars(std::to_address(text.begin()), end, number,
                                      is_hex ? std::chars_format::hex : std::chars_format::general);
  if (parsed.ptr != end || std::isnan(number)) return std::nullopt;
  if (parsed.ec != std::errc{}) {
    if (out_of_range == OutOfRange::kRefuse) return std::nullopt;
    number = is_too_large(text, is_hex) ? std::numeric_limits<double>::infinity() : 0;
  }
  return is_negative ? -number : number;
}

}  // namespace

std::optional<double> parse_score(std::string_view text) { return parse_c_double(text, OutOfRange::kRefuse); }

std::optional<double> parse_loose_score(std::string_view text, OutOfRange out_of_range) {
  text = text.substr(0, text.find('\0'));
  if (text.empty()) return 0;
  return parse_c_double(text.substr(std::min(text.find_first_not_of(" \t\n\v\f\r"), text.size())), out_of_range);
}

ScoreText::ScoreText(double score, bool is_old) {
  if (!is_old) {
    size_ = protocol::print_shortest(score, text_);
    return;
  }
  constexpr int kDigits = 17;
  constexpr double kLeastWithExponent = 1e17;
  char* const begin = text_.data();
  char* const end = begin + text_.size();
  // Most scores are integers, which are faster to print.
  const int64_t whole = std::abs(score) < kLeastWithExponent ? static_cast<int64_t>(score) : 0;
  const bool is_whole = std::bit_cast<uint64_t>(static_cast<double>(whole)) == std::bit_cast<uint64_t>(score);
  const auto printed = is_whole ? std::to_chars(begin, end, whole)
                                : std::to_chars(begin, end, score, std::chars_format::general, kDigits);
  size_ = static_cast<size_t>(printed.ptr - begin);
}

}  // namespace mneme::kv
