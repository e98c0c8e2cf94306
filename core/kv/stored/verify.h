// Checks the entries of a shard. Suspends.
#pragma once

#include <vector>

#include "core/kv/stored/listing.h"

namespace mneme::kv {

// Reads all entries, and compares them with each other and with the totals. kCorrupt: a file is damaged. kInvalid: the
// message says what does not fit. `layers` may have runs in memory.
Result<void> verify_entries(const storage::Layers& layers, const Ownership& ownership,
                            const std::vector<SlotTotals>& slot_totals, storage::Pace& pace);

}  // namespace mneme::kv
