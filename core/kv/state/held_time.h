// The form in which `mneme import` stores times to live while it replays the writes of its source.
//
// A write arrives later than it was made. If its key had expired meanwhile, a renewed session would be lost, and a
// counter would begin again without a time to live. So, as on a replica of Redis, only the source's DEL or HDEL removes
// a key or field: the import holds each expiry, which puts it 6,200 years later, and takes that back at its end.
//
// No client sees a held time. During an import, reads go by the true times (EntryClock::true_time()), and the nodes
// refuse all other commands on data (core/service/clients/open_import.h). apply() treats a held time like any other.
#pragma once

#include <cstdint>

#include "core/store/limits.h"

namespace mneme::kv {

inline constexpr int64_t kYearMs = int64_t{365} * 86'400'000;
inline constexpr int64_t kHoldMs = 6200 * kYearMs;
inline constexpr int64_t kLatestHeldMs = 500 * kYearMs;        // Later times are not held.
inline constexpr int64_t kEarliestHeldMs = kHoldMs - kYearMs;  // the wall clocks of leaders may differ
static_assert(kHoldMs + kLatestHeldMs < limits::kMaxTimeMs);

// These take Unix times, log times or durations, in milliseconds.
constexpr bool is_held(int64_t ms) { return ms >= kEarliestHeldMs && ms < kHoldMs + kLatestHeldMs; }
constexpr int64_t held_time(int64_t ms) { return ms < kLatestHeldMs ? (ms > 0 ? ms : 0) + kHoldMs : ms; }
constexpr int64_t released_time(int64_t ms) { return is_held(ms) ? ms - kHoldMs : ms; }

}  // namespace mneme::kv
