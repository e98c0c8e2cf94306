// Error replies to commands that exceed a bound of core/base/limits.h. Each names the bound.
#pragma once

#include <string_view>

#include "core/base/limits.h"

namespace mneme::protocol {

inline constexpr std::string_view kArgumentTooLong =
    "ERR string exceeds maximum allowed size (proto-max-bulk-len) of 8388608 bytes";
static_assert(limits::kMaxValueBytes == 8388608);

inline constexpr std::string_view kCommandTooLong = "ERR command exceeds maximum allowed size of 12582912 bytes";
static_assert(limits::kMaxCommandBytes == 12582912);

inline constexpr std::string_view kTooManyArguments = "ERR command exceeds maximum allowed size of 65536 arguments";
static_assert(limits::kMaxCommandArgs == 65536);

}  // namespace mneme::protocol
