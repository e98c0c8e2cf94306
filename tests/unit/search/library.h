// An index over hashes that a test writes out, and searches of it.
#pragma once

#include <algorithm>
#include <ranges>

#include "core/search/query/matching.h"
#include "core/search/query/scoring.h"
#include "tests/unit/search/values.h"

namespace mneme::search::testing {

using Words = std::vector<std::string_view>;
using Scores = std::map<std::string, double>;

inline Words split(std::string_view text) {
  Words words;
  for (const auto word : std::views::split(text, ' ')) words.emplace_back(word);
  return words;
}

struct Library {
  // `schema` has the arguments of FT.CREATE after the name.
  explicit Library(std::string_view schema)
      : blueprint(kv::indexes::parse_schema(split(schema)).value(), kRealTuning) {}

  // A name that is given twice has two values, like an array in a document.
  void put(std::string_view key, const std::vector<std::pair<std::string, std::string>>& fields) {
    ValuesByAttribute values(index.schema.attributes.size());
    for (const auto& [name, value] : fields) values[index.schema.find(name).value()].push_back(value);
    put_values(index, key, values, footprint);
  }

  Result<Query> parsed(const Words& words) const { return parse_search(words, index.schema, index.language); }

  ScoreStatistics statistics(const Words& words) {
    return score_statistics(parsed(words).value().condition, index, index.view(), pace);
  }

  Scores scores(const Words& words, const ScoreStatistics& of_all_shards) {
    const Query query = parsed(words).value();
    const Scorer scorer(query.condition, index, of_all_shards, pace, [](size_t) {});
    Scores all;
    for (const Id id : matches_of(query.condition, index, *index.view().ids, pace).list())
      all[index.key_of(id)] = scorer.score_of(id);
    return all;
  }
  Scores scores(const Words& words) { return scores(words, statistics(words)); }

  // The sorted keys with blanks between them, or the error.
  std::string found(const Words& words) {
    if (const Result<Query> query = parsed(words); !query) return query.error().message;
    std::string keys;
    for (const auto& [key, score] : scores(words)) keys += (keys.empty() ? "" : " ") + key;
    return keys;
  }

  storage::Pace pace;
  size_t bytes = 0;
  size_t all_bytes = 0;
  Footprint footprint{bytes, all_bytes, SIZE_MAX, pace};
  Blueprint blueprint;
  Index index{blueprint};
};

}  // namespace mneme::search::testing
