// Scores the hits of a query as BM25STD does, the default scorer of Redis 8.
//
//   ScoreStatistics sum;
//   for (each shard) for (auto& [name, number] : score_statistics(condition, index, view, pace)) sum[name] += number;
//   const Scorer scorer(condition, index, sum, pace, take_memory);   // on each shard
//   scorer.score_of(id);
//
// A score is the index's SCORE times the sum over the terms of all parts of the query that the key meets:
//
//   rarity * frequency * 2.2 / (frequency + 1.2 * (0.25 + 0.75 * length / mean length))
//
// The rarity of a term that n of N keys have is ln(1 + (N - n + 0.5) / (n + 0.5)).
//
//   word or stem   n and the frequency are over all TEXT attributes, the frequency by their WEIGHT
//   tag            n is over its own attribute, and the frequency is 1
//   prefix         counts as the key's first term that begins so, in the order of bytes
//   *              the rarity and the frequency are 1
//
// Ranges and negations add nothing. An index without words has no mean length, and all its scores are 0.
// Everything with a Pace may suspend.
#pragma once

#include <map>

#include "core/search/query/query.h"

namespace mneme::search {

// Numbers that the scores of one query depend on, with names. Those of several shards are added name by name.
using ScoreStatistics = std::map<std::string, uint64_t>;

// Returns false if all hits have the same score on any shard, so no statistics are needed.
[[nodiscard]] bool needs_statistics(const Condition& condition, const kv::indexes::Schema& schema);
// Returns the statistics of this shard. Names are binary: one of 8 bytes for each term of the query that a key has, and
// at most 8,192 of up to 264 bytes for the terms that its prefixes match.
[[nodiscard]] ScoreStatistics score_statistics(const Condition& condition, const Index& index, const Index::View& view,
                                               storage::Pace& pace);

class Scorer {
 public:
  // All arguments but the statistics outlive this object. With empty statistics it does no work, and all scores are 0.
  // `take_memory` is asked for the bytes that grow with the index, before they are allocated. It may suspend or throw.
  Scorer(const Condition& condition, const Index& index, const ScoreStatistics& of_all_shards, storage::Pace& pace,
         std::function<void(size_t bytes)> take_memory);

  bool is_constant() const { return mean_length_ == 0; }
  // `id` must be in a view, and meet the condition. The result is finite.
  double score_of(Id id) const;

  // True if a score follows from the length of the hit alone, and does not grow with it.
  bool needs_only_length() const { return nodes_.empty(); }
  double score_of_length(uint64_t length) const;

 private:
  // A word, stem or tag is known by a hash of 64 bits, which is the same on all shards.
  struct Wanted {
    uint64_t hash;
    double rarity;
  };
  struct Prefix {
    std::string_view text;
    uint64_t hash;
  };
  // A condition with what its score needs.
  struct Node {
    const Condition* condition;
    std::vector<Node> operands;
    std::vector<Wanted> terms;  // sorted
    std::vector<Prefix> prefixes;
    bool is_certain = false;  // every hit meets it
  };
  // The wanted terms in the dictionary of one attribute. A key's terms are compared with these by address, which is far
  // faster than reading each term. An address is never dereferenced, and the order of addresses affects no result.
  struct Addresses {
    struct Entry {
      const Terms::Term* term;
      uint64_t hash;
      uint64_t frequency;  // How much one occurrence counts.
    };
    static uint64_t bit_of(const Terms::Term* term);

    std::vector<Entry> entries;  // Sorted by address.
    uint64_t bits = 0;           // The union of the entries' bit_of(): a small Bloom filter.
  };
  // A wanted term in one attribute of the key that is being scored.
  struct Found {
    uint64_t hash;
    size_t attribute;
    uint64_t frequency;

    auto operator<=>(const Found&) const = default;
  };
  using Score = std::optional<double>;  // Empty if the key does not meet the condition.

  void add_certain(const Condition& condition, double weight, const ScoreStatistics& statistics);
  Node node_of(const Condition& condition, const ScoreStatistics& statistics);
  void add_addresses(const TermPattern& pattern, uint64_t hash, size_t attribute);
  void add_expansions(uint64_t prefix_hash, const ScoreStatistics& statistics);

  void set_length(uint64_t length) const;
  double bounded(double score) const;
  void find_terms(Id id) const;
  Score score_of(const Node& node, Id id) const;
  Score score_of_terms(const Node& node, Id id) const;
  Score score_of_prefix(const Prefix& prefix, const Condition& condition, Id id) const;
  double saturated(uint64_t frequency) const;

  const Index& index_;
  storage::Pace& pace_;
  const std::function<void(size_t)> take_memory_;
  uint64_t keys_ = 0;
  double mean_length_ = 0;
  size_t max_expansions_ = 0;  // The max number of terms of one prefix that have a score.
  std::vector<size_t> text_attributes_;

  double certain_rarity_ = 0;                   // the sum for `*` and the tags that every hit has
  std::vector<std::pair<Node, double>> nodes_;  // the other parts that every hit meets, with their weights
  std::set<uint64_t> wanted_;                   // The hashes of the terms in nodes_.
  std::map<size_t, Addresses> addresses_;       // Keyed by attribute.
  // For the hash of each prefix, the rarity of its first terms.
  std::map<uint64_t, std::map<std::string, double, std::less<>>> expansions_;

  // About the key that is being scored.
  mutable std::vector<Found> found_;  // sorted
  mutable double damping_ = 0;        // Grows with the key's length.
};

}  // namespace mneme::search
