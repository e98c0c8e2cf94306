// Puts the matches of one shard in order. A *rank* is a byte string that sorts in the order of the reply.
//
// All functions may suspend, and may throw what the pace or the memory does.
#pragma once

#include "core/search/query/scoring.h"

namespace mneme::search {

// An index as of a snapshot. The snapshot, in `source`, receives the errors of files and `expiry_due`.
struct IndexAt {
  Index& index;
  const Index::View& view;
  KeySource source;
};

class Ranking {
 public:
  enum class Order : uint8_t { kRank, kNearness };
  struct Ranked {
    std::string order;
    Id id = 0;
  };
  struct Wanted {
    Order order = Order::kRank;
    size_t count = 0;
    size_t max_bytes = 0;  // Counted as in ResultsWriter. The first hit may exceed it.
    // If set, only hits that sort after this order and key are wanted.
    std::optional<std::pair<std::string_view, std::string_view>> after;
  };
  struct Best {
    std::vector<Ranked> hits;  // in their order
    bool is_cut = false;       // True if `max_bytes` has cut off further hits.
  };

  // Whether the query uses scores, and these depend on the keys of all shards.
  static bool needs_statistics(const Query& query, const kv::indexes::Schema& schema);

  // `query` and `at` outlive this object.
  Ranking(const Query& query, const IndexAt& at, const ScoreStatistics& statistics);

  // The memory of the result is held as long as this object exists.
  Best best_of(const Ids& matches, const Wanted& wanted);
  std::string rank_of(Id id);
  double score_of(Id id) const { return scorer_.score_of(id); }

 private:
  size_t bytes_of(const Ranked& hit) const;
  std::optional<Ids> first_by_key(const Ids& matches, size_t count);
  std::optional<Ids> first_by_length(const Ids& matches, const Wanted& wanted);
  Best first_by(const auto& order_of, const Ids& matches, const Wanted& wanted);

  const Query& query_;
  const IndexAt& at_;
  Index& index_ = at_.index;
  storage::Pace& pace_ = at_.source.snapshot.pace;
  WorkingMemory::Block held_;
  const Scorer scorer_;
  const std::optional<size_t> sorted_by_ =
      query_.sorted_by.empty() ? std::nullopt : index_.schema.find(query_.sorted_by);
};

// For a query with KNN, and one of its candidates.
[[nodiscard]] double distance_of(Id id, const Query& query, const IndexAt& at);

}  // namespace mneme::search
