// The numbers of INCRBYFLOAT and HINCRBYFLOAT. They do not use floating point: its results depend on the CPU, and all
// replicas must store the same bytes.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace mneme::kv {

using Decimal = __int128;  // in units of 10^-17, the last digit that Redis writes

// Parses "-1.5", "+.5", "2e3", "inf" and the like. Returns nullopt for other text, hexadecimal numbers included.
[[nodiscard]] std::optional<Decimal> parse_decimal(std::string_view text);
// Magnitudes from about 4 * 10^20 on count as infinite.
[[nodiscard]] bool is_finite(Decimal number);
// Returns nullopt if one of the numbers or their sum is not finite.
[[nodiscard]] std::optional<std::string> sum_as_text(Decimal a, Decimal b);

}  // namespace mneme::kv
