// Chooses the generations that a place keeps, unless it has --keep.
//
//   younger than   kept
//   an hour        the newest 60, and the first of each minute
//   a day          the first of each hour
//   --keep-for     the first of each day, in UTC
//
// The first of an hour is also the first of its minute, so thinning never removes what a later row needs.
//
// Backups go on after a FLUSHALL, and must not thin out the last one from before it. So these stay, too:
//   - the generation with the most keys, up to --keep-for, if the newest one has less than half as many;
//   - for each day, the two generations around the largest drop of over half the keys, up to --keep-for;
//   - the newest generation that has any key, however old it is.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace mneme::backup {

inline constexpr int64_t kDefaultKeepForMs = 30 * int64_t{86'400'000};

struct GenerationFacts {
  int64_t began_ms = 0;
  uint64_t keys = 0;
};

// `generations`: newest first. The first two always stay, so that a backup after a long outage does not replace the
// only one from before it.
std::vector<bool> kept_generations(std::span<const GenerationFacts> generations, int64_t keep_for_ms);

}  // namespace mneme::backup
