// Checks the entries of a shard. Suspends.
#pragma once

#include <vector>

#include "core/kv/stored/listing.h"

namespace mneme::kv {

// Reads all entries, and compares them with each other and with the totals. Fails with kCorrupt if a file is damaged,
// and with kInvalid if the entries disagree. `layers` may have runs in memory.
Result<void> verify_entries(const storage::Layers& layers, const Ownership& ownership,
                            const std::vector<SlotTotals>& slot_totals, storage::Pace& pace);

}  // namespace mneme::kv
