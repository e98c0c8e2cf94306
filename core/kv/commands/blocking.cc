#include "core/kv/commands/blocking.h"

#include <algorithm>

#include "core/kv/commands/decimal.h"
#include "core/store/limits.h"

namespace mneme::kv {

std::expected<int64_t, std::string_view> parse_timeout(std::string_view text) {
  constexpr Decimal kMillisecond = 100'000'000'000'000;
  const std::optional<Decimal> seconds = parse_decimal(text);
  if (!seconds) return std::unexpected("ERR timeout is not a float or out of range");
  if (*seconds <= -kMillisecond) return std::unexpected("ERR timeout is negative");
  const Decimal ms = (*seconds + kMillisecond - 1) / kMillisecond;
  if (ms > INT64_MAX) return std::unexpected("ERR timeout is out of range");
  return std::min(static_cast<int64_t>(ms), limits::kMaxTimeMs);
}

}  // namespace mneme::kv
