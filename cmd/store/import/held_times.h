// Keeps keys from expiring while an import replays writes.
//
// A write arrives later than it was made. If its key had expired meanwhile, a renewed session would be lost, and a
// counter would begin again without a time to live. So, as on a replica of Redis, only the source's DEL ends a key:
// each expiry is held, which puts it 6,200 years later, and release_times() takes that back at the end.
#pragma once

#include "cmd/store/import/page.h"
#include "cmd/store/import/target.h"

namespace mneme::cmd::importing {

// Of Unix times in milliseconds. A time that is centuries ahead stays as it is.
[[nodiscard]] int64_t held_time(int64_t ms);
[[nodiscard]] int64_t released_time(int64_t ms);

void hold_times(Page& page);
// For a command as Redis 5 or later logs it.
void hold_time(std::vector<std::string>& command);

// Visits all keys until it finds none that is held. May be repeated, and clients may use the cluster meanwhile.
// Suspends.
Result<void> release_times(Target& target);

}  // namespace mneme::cmd::importing
