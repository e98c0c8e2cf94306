// Parses a point in time as people type it, or copy it from a log:
//
//   14:05    14:05:30    2027-01-03 14:05 +01:00    2027-01-03T13:05:30.250Z
//   now      10m ago     2 hours ago                @1798981530
//
// A time without a zone is local. A time without a date means its latest occurrence, so just after midnight 23:50 is
// yesterday's. A date alone means the beginning of that day.
#pragma once

#include <string_view>

#include "core/base/error.h"
#include "core/base/time.h"

namespace mneme::cmd {

// Fails with kInvalid if `text` is not a time, or if it is a local time and TZ names a zone that this system lacks.
Result<WallTime> parse_moment(std::string_view text, WallTime now);

}  // namespace mneme::cmd
