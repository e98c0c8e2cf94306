// Answers `mneme.searchround` and `mneme.search` (query/rounds.h, query/description.h) for one shard.
#pragma once

#include "core/search/table_indexes.h"

namespace mneme::search {

// For kv::Cache::begin_search. Call it between two log entries. It does not suspend, but the returned function does.
[[nodiscard]] kv::Cache::Search begin_answer(kv::Table& table, kv::Args args, IndexHost& host);

}  // namespace mneme::search
