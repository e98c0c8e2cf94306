// Keeps keys and fields from expiring while an import replays writes.
//
// A write arrives later than it was made. If its key had expired meanwhile, a renewed session would be lost, and a
// counter would begin again without a time to live. So, as on a replica of Redis, only the source's DEL or HDEL ends a
// key or field: each expiry is held, which puts it 6,200 years later. ../held_times.h takes that back at the end.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "core/base/limits.h"

namespace mneme::cmd::importing {

inline constexpr int64_t kYearMs = int64_t{365} * 86'400'000;
inline constexpr int64_t kHoldMs = 6200 * kYearMs;
inline constexpr int64_t kLatestHeldMs = 500 * kYearMs;        // a later time stays as it is
inline constexpr int64_t kEarliestHeldMs = kHoldMs - kYearMs;  // the wall clocks of leaders may differ
static_assert(kHoldMs + kLatestHeldMs < limits::kMaxTimeMs);

// Of Unix times or durations in milliseconds.
[[nodiscard]] int64_t held_time(int64_t ms);
[[nodiscard]] int64_t released_time(int64_t ms);

// For a command in Mneme's syntax. Returns whether it may give fields a time to live.
bool hold_time(std::vector<std::string>& command);

// These two take a payload of DUMP. hold_fields() passes the new payload on in pieces, some of which are empty.
[[nodiscard]] bool has_timed_fields(std::string_view payload);
Result<void> hold_fields(std::string_view payload, const std::function<Result<void>(std::string_view piece)>& take);

}  // namespace mneme::cmd::importing
