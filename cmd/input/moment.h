// Parses a point in time as people type it, or copy it from a log:
//
//   14:05    14:05:30    2027-01-03 14:05 +01:00    2027-01-03T13:05:30.250Z
//   now      10m ago     2 hours ago                @1798981530
//
// A time without a zone is local. A time without a date is the last such one, so 23:50 is yesterday's after midnight. A
// date alone is its beginning.
#pragma once

#include <string_view>

#include "core/base/error.h"
#include "core/base/time.h"

namespace mneme::cmd {

// kInvalid, also for a local time if the variable TZ names a zone that this system lacks.
Result<WallTime> parse_moment(std::string_view text, WallTime now);

}  // namespace mneme::cmd
