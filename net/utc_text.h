// Formats a reading of the wall clock for people.
#pragma once

#include <array>
#include <cstdint>
#include <ctime>
#include <string>

namespace mneme::net {

// `ms` counts from the Unix epoch, and is rounded down to seconds. `format` is that of strftime(3); the default gives
// "2026-03-01 14:05:09 UTC".
inline std::string utc_text(int64_t ms, const char* format = "%F %T UTC") {
  const std::time_t seconds = ms / 1000 - (ms % 1000 < 0 ? 1 : 0);
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), format, &parts)};
}

}  // namespace mneme::net
