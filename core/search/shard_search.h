// One shard's work in one round of a search (query/rounds.h).
//
//   ShardSearch search(at, candidates);
//   TRY(search.parse(words, permissions));
//   const Part part = TRY(search.answer(round));
//   search.results().append_to(out);
//
// Errors are replies. All functions may suspend, and may throw what the pace or the memory does.
#pragma once

#include <functional>

#include "core/search/query/hit_writer.h"
#include "core/search/query/rounds.h"

namespace mneme::search {

// Returns the ids whose keys a user may read. `permissions` is empty if everything is allowed.
[[nodiscard]] Result<Ids> permitted(Ids ids, std::string_view permissions, const Index& index, storage::Pace& pace);

class ShardSearch {
 public:
  // Returns a subset of `within` that probably includes the nearest keys (Vectors::candidates()). May suspend.
  using Candidates = std::function<Ids(const Nearest& nearest, const Ids& within)>;

  // `at` outlives this object.
  ShardSearch(const IndexAt& at, Candidates candidates)
      : candidates_(std::move(candidates)), at_(at), held_(at.source.memory), writer_(query_, at) {}

  // `words` begin with the query. Both outlive this object.
  Result<void> parse(kv::Args words, std::string_view permissions);
  // Sets only the kind and the statistics of the part.
  Result<Part> answer(const Round& round);
  // For a node below cluster version 7.
  Result<void> answer_without_rounds();
  const ResultsWriter& results() const { return writer_.results; }

 private:
  bool is_only_shard() const { return at_.source.snapshot.ownership.slots.size() == kSlots; }
  ScoreStatistics own_statistics();
  Result<Ids> matches();
  Result<Ranking::Best> rank(Ranking& ranking, const Round& round);
  Result<void> write_page(Ranking& ranking, Ranking::Best best);
  Result<void> write_hits(Ranking& ranking, std::span<const Ranking::Ranked> hits, bool with_content);
  Result<void> read(std::span<const std::string_view> keys);

  const Candidates candidates_;
  const IndexAt& at_;
  storage::Pace& pace_ = at_.source.snapshot.pace;
  WorkingMemory::Block held_;
  Query query_;
  std::string_view permissions_;
  HitWriter writer_;
};

}  // namespace mneme::search
