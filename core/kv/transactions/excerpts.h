// The participant's side of FETCH (messages.h): reads parts of locked values.
//
// Parts are named by fields and ranks, never by pages, whose borders differ between replicas.
#pragma once

#include "core/kv/table/store.h"
#include "core/kv/transactions/messages.h"

namespace mneme::kv {

struct ExcerptForm {
  uint64_t margin_bytes = 0;  // see Fetch
  bool is_brief = false;      // Send only the name of a hash field that is longer than the margin and not wanted.
  bool is_narrow = false;     // The margin is only one field.
};

// Misses, throws and suspends like a read command. Deducts the size of the result from `bytes_left`, and may stop early
// once that is negative.
[[nodiscard]] Excerpt read_excerpt(Store& store, const WantedPart& wanted, ExcerptForm form, int64_t& bytes_left);

}  // namespace mneme::kv
