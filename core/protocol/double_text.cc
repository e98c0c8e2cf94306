#include "core/protocol/double_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <string_view>

#include "core/base/text.h"

namespace mneme::protocol {

namespace {

char* append_text(char* out, std::string_view text) { return std::ranges::copy(text, out).out; }

// `digits` has no point, and its first digit counts ten to the power of `exponent`.
char* lay_out_digits(std::string_view digits, int exponent, char* out, char* end) {
  const int count = static_cast<int>(digits.size());
  const int decimals = count - 1 - exponent;
  if (decimals <= 0 && exponent < count + 7) return std::fill_n(append_text(out, digits), -decimals, '0');
  if (decimals > 0 && (decimals < 7 || std::abs(exponent) < 4)) {
    if (exponent < 0) return append_text(std::fill_n(append_text(out, "0."), -exponent - 1, '0'), digits);
    const auto whole = static_cast<size_t>(exponent) + 1;
    return append_text(append_text(append_text(out, digits.substr(0, whole)), "."), digits.substr(whole));
  }
  *out++ = digits[0];
  if (count > 1) out = append_text(append_text(out, "."), digits.substr(1));
  return std::to_chars(append_text(out, exponent < 0 ? "e-" : "e+"), end, std::abs(exponent)).ptr;
}

}  // namespace

size_t print_shortest(double number, DoubleBuffer& buffer) {
  char* out = buffer.data();
  char* const end = out + buffer.size();
  const auto size_up_to = [&](const char* last) { return static_cast<size_t>(last - buffer.data()); };
  if (std::isnan(number)) return size_up_to(append_text(out, "nan"));
  if (std::signbit(number)) *out++ = '-';
  number = std::abs(number);
  if (std::isinf(number)) return size_up_to(append_text(out, "inf"));
  if (number <= 0x1p62 && static_cast<double>(static_cast<int64_t>(number)) == number)
    return size_up_to(std::to_chars(out, end, static_cast<int64_t>(number)).ptr);

  DoubleBuffer scientific{};  // 1.999e+01
  char* const begin = scientific.data();
  char* const last = std::to_chars(begin, begin + scientific.size(), number, std::chars_format::scientific).ptr;
  char* const letter = std::find(begin, last, 'e');
  const int exponent = whole_number<int>({letter + (letter[1] == '+' ? 2 : 1), last}).value_or(0);
  return size_up_to(lay_out_digits({begin, std::remove(begin, letter, '.')}, exponent, out, end));
}

}  // namespace mneme::protocol
