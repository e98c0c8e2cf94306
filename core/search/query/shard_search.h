// One shard's part of FT.SEARCH.
#pragma once

#include "core/search/query/query.h"
#include "core/search/query/results.h"

namespace mneme::search {

// The index as of the snapshot.
struct IndexAt {
  Index& index;
  const Index::View& view;
  kv::Listing& snapshot;  // gets the errors of files, and `expiry_due`
};

// `matches`: of the condition, or the candidates for the nearest. Errors are replies. Suspends.
[[nodiscard]] Result<Results> rank_and_read(const Query& query, const IndexAt& at, const Ids& matches);

}  // namespace mneme::search
