// Answers `mneme.search` (query/results.h) for one shard.
#pragma once

#include "core/search/fed_index.h"

namespace mneme::search {

// `step` was added at the same entry as the listing was made. Suspends.
void answer(kv::Args args, FedIndex& index, const FedIndex::Step& step, kv::Listing& listing, std::string& out);
// The error for an index with State::kTooLarge.
[[nodiscard]] std::string lack_of_room(size_t limit);

}  // namespace mneme::search
