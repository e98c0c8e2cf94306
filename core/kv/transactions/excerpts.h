// The participant's side of FETCH (messages.h): reads parts of locked values.
//
// Parts are named by fields and ranks, never by pages, whose borders differ between replicas.
#pragma once

#include "core/kv/table/store.h"
#include "core/kv/transactions/messages.h"

namespace mneme::kv {

// Misses, throws and suspends like a read command. Deducts the size of the result from `bytes_left`, and may stop early
// once that is negative.
[[nodiscard]] Excerpt read_excerpt(Store& store, const WantedPart& wanted, uint64_t margin_bytes, int64_t& bytes_left);

}  // namespace mneme::kv
