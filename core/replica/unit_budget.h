// The budget of a unit (core/kv/meter.h) on nodes with a given memory.
#pragma once

#include <algorithm>

#include "core/base/tuning.h"
#include "core/kv/batch.h"
#include "core/kv/meter.h"

namespace mneme::replica {

// `memory`: the smallest Config::max_memory_bytes of the nodes that execute the unit; 0: none has a bound.
//
// A unit may hold all of it, because the cache makes room. A collection may take a quarter, and copying or trimming one
// of the smallest fields costs about 32 for each of its bytes, so a unit can always do that.
inline kv::Meter::Budget unit_budget(size_t memory, const Tuning& tuning) {
  constexpr uint64_t kWorkPerByte = 12;
  if (memory == 0) return {.base_work = tuning.base_unit_work};
  return {.work = std::max<uint64_t>(tuning.least_unit_work, kWorkPerByte * memory),
          .bytes = std::max(tuning.least_unit_bytes, memory),
          .base_work = tuning.base_unit_work};
}

// For how long the next costly unit of a pipeline waits. Other clients often need several round trips, and each of
// these would otherwise wait for a costly unit.
inline Duration pause_after_costly_unit(Duration taken) {
  constexpr Duration kLongestPause = 500ms;
  return std::min(taken / 8, kLongestPause);
}

// For how long the reply of a slow unit is held back if entries have waited for it. The client's next command may be as
// costly, and would enter the log before the others have had a second round trip.
inline Duration reply_delay_after(Duration taken) {
  constexpr Duration kHarmless = 500ms;
  constexpr Duration kLongestDelay = 1s;
  return std::clamp((taken - kHarmless) / 2, Duration(), kLongestDelay);
}

inline kv::EntryLimits entry_limits(uint32_t collection_kib, size_t memory, const Tuning& tuning) {
  if (memory == 0) return {.collection_kib = collection_kib};
  const auto in_units_of = [](uint64_t unit, uint64_t amount) {
    return static_cast<uint32_t>(std::clamp<uint64_t>(amount / unit, 1, UINT32_MAX));
  };
  const kv::Meter::Budget budget = unit_budget(memory, tuning);
  return {collection_kib, in_units_of(1000, budget.work), in_units_of(limits::kKiB, budget.bytes)};
}

}  // namespace mneme::replica
