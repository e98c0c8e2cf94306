// Conversions of Lua's numbers that are defined for every value, and the same with every compiler.
#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <limits>
#include <string_view>

#include "core/protocol/double_text.h"
#include "core/script/vm/sandbox.h"

namespace mneme::script {

// The sign and payload of a NaN depend on the order of operands in machine code, so no script may see them.
inline double with_plain_nan(double number) {
  return std::isnan(number) ? std::numeric_limits<double>::quiet_NaN() : number;
}

// Rounds toward zero. Numbers out of range give the lowest integer, as in Redis on x86-64.
inline int64_t to_int64(double number) {
  return number >= -0x1p63 && number < 0x1p63 ? static_cast<int64_t>(number) : INT64_MIN;
}

inline bool is_int64(double number) { return static_cast<double>(to_int64(number)) == number; }

// A number as printf's "%.*g" writes it. Use it only inside a sandbox, because it charges for the work.
class NumberText {
 public:
  static constexpr int kLuaDigits = 14;
  static constexpr int kExactDigits = 17;

  // Asks for the fewest digits that parse back to the same number. The result is not in printf's form.
  static constexpr int kFewestDigits = 0;

  NumberText(double number, int digits) {
    charge(cost::kValue);
    if (digits == kFewestDigits) {
      if (!is_int64(number)) charge(cost::kNumberText);
      size_ = protocol::print_shortest(number, bytes_);
      return;
    }
    if (is_int64(number) && (number != 0 || !std::signbit(number))) {
      print(to_int64(number));
      if (size_ <= static_cast<size_t>(digits)) return;
    }
    charge(cost::kNumberText);
    // Most fractions are short. Up to 15 digits, the shortest text is also the rounded one, and far quicker to find.
    if (digits <= std::numeric_limits<double>::digits10 && std::abs(number) >= 1 && std::abs(number) < 1e15) {
      print(number, std::chars_format::fixed);
      if (size_ <= static_cast<size_t>(digits)) return;
    }
    print(with_plain_nan(number), std::chars_format::general, digits);
  }
  std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  void print(auto... arguments) {
    size_ = static_cast<size_t>(std::to_chars(bytes_.begin(), bytes_.end(), arguments...).ptr - bytes_.begin());
  }

  protocol::DoubleBuffer bytes_{};
  size_t size_ = 0;
};

}  // namespace mneme::script
