// Writes the hits of one shard, and reads their content. It reserves the memory for each byte before copying that byte.
//
// Errors are replies. All functions may suspend, and may throw what the pace or the memory does.
#pragma once

#include "core/search/query/ranking.h"
#include "core/search/query/results.h"

namespace mneme::search {

class HitWriter {
 public:
  // `query` and `at` must outlive this object. The writer also reserves the memory for one copy of its results.
  HitWriter(const Query& query, const IndexAt& at) : query_(query), at_(at), held_(at.source.memory) {}

  Result<void> add_hit(Id id, std::string_view nearness, std::string_view rank, double score);
  Result<void> add_content(Id id);  // Adds the key's content to the last hit.

  ResultsWriter results;

 private:
  Result<void> make_room(size_t bytes);
  Result<void> add_field(std::string_view name, std::string_view value);
  Result<void> add_all_fields(StoredKey& key);
  Result<void> add_value(StoredKey& key, const Returned& wanted);
  Result<void> add_first_match(StoredKey& key, const kv::json::Path& path, const Returned& wanted);

  const Query& query_;
  const IndexAt& at_;
  WorkingMemory::Block held_;
};

}  // namespace mneme::search
