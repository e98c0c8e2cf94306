#include "core/kv/commands/decimal.h"

#include <fmt/format.h>

#include "core/base/text.h"

namespace mneme::kv {

namespace {
constexpr int kDecimalDigits = 17;
constexpr Decimal kInfinity = Decimal(1) << 125;  // the sum of two does not overflow
}  // namespace

std::optional<Decimal> parse_decimal(std::string_view text) {
  constexpr unsigned __int128 kTenth = kInfinity / 10;
  const bool negative = text.starts_with('-');
  if (negative || text.starts_with('+')) text.remove_prefix(1);
  if (equals_ignoring_case(text, "inf") || equals_ignoring_case(text, "infinity"))
    return negative ? -kInfinity : kInfinity;

  unsigned __int128 number = 0;
  int64_t exponent = kDecimalDigits;  // the result is number * 10^exponent
  bool any_digit = false;
  bool after_point = false;
  for (; !text.empty() && (is_digit(text[0]) || (text[0] == '.' && !after_point)); text.remove_prefix(1)) {
    if (text[0] == '.') {
      after_point = true;
      continue;
    }
    any_digit = true;
    const bool kept = number < kTenth;  // later digits are too small to matter
    if (kept) number = number * 10 + static_cast<unsigned>(text[0] - '0');
    exponent += int{!kept} - int{after_point};
  }
  if (any_digit && (text.starts_with('e') || text.starts_with('E'))) {
    text.remove_prefix(text.substr(1).starts_with('+') && !text.substr(2).starts_with('-') ? 2 : 1);
    const auto power = take_whole_number<int32_t>(text);
    if (!power) return std::nullopt;
    exponent += *power;
  }
  if (!any_digit || !text.empty()) return std::nullopt;

  for (; exponent > 0 && number != 0; --exponent) {
    if (number > kTenth) return negative ? -kInfinity : kInfinity;
    number *= 10;
  }
  for (; exponent < 0 && number != 0; ++exponent) number = (number + (exponent == -1 ? 5 : 0)) / 10;
  return negative ? -static_cast<Decimal>(number) : static_cast<Decimal>(number);
}

bool is_finite(Decimal number) { return number < kInfinity && number > -kInfinity; }

std::optional<std::string> sum_as_text(Decimal a, Decimal b) {
  const Decimal sum = a + b;
  if (!is_finite(a) || !is_finite(b) || !is_finite(sum)) return std::nullopt;
  std::string text = fmt::format("{:018}", static_cast<unsigned __int128>(sum < 0 ? -sum : sum));
  text.insert(text.size() - kDecimalDigits, 1, '.');
  text.erase(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  if (sum < 0) text.insert(0, 1, '-');
  return text;
}

}  // namespace mneme::kv
