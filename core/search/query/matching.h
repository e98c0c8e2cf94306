// Finds the keys that meet a condition, and scores them. All functions may suspend.
#pragma once

#include "core/search/query/query.h"

namespace mneme::search {

// `within` has only ids of a view.
[[nodiscard]] Ids matches_of(const Condition& condition, const Index& index, const Ids& within, storage::Pace& pace);

// Okapi BM25 over the words that the condition asks for, with the statistics of this shard.
class Scorer {
 public:
  // All arguments outlive this object.
  Scorer(const Condition& condition, const Index& index, const Index::View& view, storage::Pace& pace);

  bool is_constant() const { return words_.empty(); }
  double score_of(Id id) const;

 private:
  struct Word {
    const TermPattern* pattern;
    std::span<const size_t> attributes;
    double rarity;  // the inverse document frequency
  };

  void add_words(const Condition& condition);

  const Index& index_;
  const Index::View& view_;
  storage::Pace& pace_;
  const double keys_ = static_cast<double>(view_.ids->size());
  std::vector<Word> words_;
};

}  // namespace mneme::search
