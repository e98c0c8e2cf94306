#include "core/base/size.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme {

namespace {

constexpr size_t kMaxWholeDigits = 19;
constexpr size_t kMaxFractionDigits = 6;

std::optional<uint64_t> bytes_of_unit(std::string_view unit) {
  if (equals_ignoring_case(unit, "b")) return 1;
  const size_t power = std::string_view("kmgt").find(to_lower(unit.front()));
  if (power == std::string_view::npos) return std::nullopt;
  unit.remove_prefix(1);
  const bool binary =
      equals_ignoring_case(unit, "b") || equals_ignoring_case(unit, "i") || equals_ignoring_case(unit, "ib");
  if (!binary && !unit.empty()) return std::nullopt;
  uint64_t bytes = 1;
  for (size_t i = 0; i <= power; ++i) bytes *= binary ? 1024 : 1000;
  return bytes;
}

std::string_view take_digits(std::string_view& text) {
  const std::string_view digits(text.begin(), std::ranges::find_if_not(text, is_digit));
  text.remove_prefix(digits.size());
  return digits;
}

uint64_t value_of_digits(std::string_view digits) {
  uint64_t value = 0;
  for (const char digit : digits) value = value * 10 + static_cast<uint64_t>(digit - '0');
  return value;
}

}  // namespace

Result<uint64_t> parse_size(std::string_view text, uint64_t bare_unit_bytes) {
  const auto wrong = [text](std::string_view why) {
    return fail(ErrorCode::kInvalid, fmt::format("'{}' {}", printable(text, 64), why));
  };
  constexpr std::string_view kNoSize = "is not a size; write it like 512mb, 512Mi or 2G";
  std::string_view rest = text;
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  while (rest.ends_with(' ')) rest.remove_suffix(1);

  std::string_view whole = take_digits(rest);
  if (whole.empty()) return wrong(kNoSize);
  while (whole.starts_with('0')) whole.remove_prefix(1);
  std::string_view fraction;
  if (rest.starts_with('.')) {
    rest.remove_prefix(1);
    fraction = take_digits(rest);
    if (fraction.empty() || fraction.size() > kMaxFractionDigits) return wrong(kNoSize);
  }
  while (rest.starts_with(' ')) rest.remove_prefix(1);
  const std::optional<uint64_t> unit = rest.empty() ? bare_unit_bytes : bytes_of_unit(rest);
  if (!unit) return wrong(kNoSize);

  using Wide = unsigned __int128;
  Wide part = Wide{value_of_digits(fraction)} * *unit;
  for (size_t i = 0; i < fraction.size(); ++i) part /= 10;
  const Wide bytes = Wide{value_of_digits(whole)} * *unit + part;
  if (whole.size() > kMaxWholeDigits || bytes >> 63 != 0) return wrong("is too large; a size is less than 2^63 bytes");
  return static_cast<uint64_t>(bytes);
}

}  // namespace mneme
