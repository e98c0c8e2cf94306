// The budget of a unit (core/kv/costs/meter.h) on nodes with a given memory.
#pragma once

#include <algorithm>

#include "core/kv/costs/meter.h"
#include "core/kv/entries/batch.h"
#include "core/store/tuning.h"

namespace mneme::replica {

// `memory` is the smallest Config::max_memory_bytes of the nodes that execute the unit, or 0 if none has a bound.
//
// A unit may hold all of that memory, because the cache makes room. Copying a collection of the smallest fields costs
// about 32 units of work for each of its bytes, so a unit can copy one that takes a quarter of the memory.
inline kv::Meter::Budget unit_budget(size_t memory, const Tuning& tuning) {
  constexpr uint64_t kWorkPerByte = 12;
  if (memory == 0) return {.base_work = tuning.base_unit_work};
  return {.work = std::max<uint64_t>(tuning.least_unit_work, kWorkPerByte * memory),
          .bytes = std::max(tuning.least_unit_bytes, memory),
          .base_work = tuning.base_unit_work};
}

// `work` is the work of an entry or a read, with its loading. See Call::was_costly.
inline bool is_costly(uint64_t work, const Tuning& tuning) { return work > tuning.entry_work / 2; }

// For how long a client waits after costly work. Other clients often need several round trips, and each of these would
// otherwise wait for a further costly unit.
inline Duration pause_after(Duration taken, Duration election_timeout) { return std::min(taken / 6, election_timeout); }

inline kv::EntryLimits entry_limits(uint32_t collection_kib, size_t memory, const Tuning& tuning) {
  if (memory == 0) return {.collection_kib = collection_kib};
  const auto in_units_of = [](uint64_t unit, uint64_t amount) {
    return static_cast<uint32_t>(std::clamp<uint64_t>(amount / unit, 1, UINT32_MAX));
  };
  const kv::Meter::Budget budget = unit_budget(memory, tuning);
  return {collection_kib, in_units_of(1000, budget.work), in_units_of(limits::kKiB, budget.bytes)};
}

}  // namespace mneme::replica
