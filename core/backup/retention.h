// Chooses the generations that a place with --keep-for keeps.
//
//   younger than   kept
//   an hour        the newest 60, and the first of each minute
//   a day          the first of each hour
//   --keep-for     the first of each day, in UTC
//
// The first of an hour is also the first of its minute, so thinning never removes what a later row needs.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace mneme::backup {

// `times_ms`: when the generations began, newest first. The first two always stay, so that a backup after a long
// outage does not replace the only one from before it.
std::vector<bool> kept_generations(std::span<const int64_t> times_ms, int64_t keep_for_ms);

}  // namespace mneme::backup
