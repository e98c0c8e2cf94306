#include "core/search/query/scoring.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numbers>

#include "core/base/bytes.h"
#include "core/base/hash.h"
#include "core/search/query/matching.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;
using kv::indexes::Schema;
using Kind = TermPattern::Kind;
using Sort = Condition::Sort;

// Redis has these as floats.
constexpr float kSaturation = 1.2F;     // k1
constexpr float kLengthWeight = 0.75F;  // b

// Only the first terms of a prefix, in the order of bytes, have a score; Redis does not even find more than 200. Each
// shard reports its own first ones, so the sums are complete for the first ones of all shards.
constexpr size_t kMaxExpansionsOfPrefix = 1024;
constexpr size_t kMaxExpansionsOfQuery = 8192;
constexpr size_t kMaxExpansionBytes = 256;

// Two names in ScoreStatistics. A term's name is name_of() its hash. A term that a prefix matches has the prefix's
// name, followed by the term.
constexpr char kKeys[] = "keys";
constexpr char kLength[] = "length";

std::string name_of(uint64_t hash) {
  std::string name;
  Writer(name).u64(hash);
  return name;
}

uint64_t number_in(const ScoreStatistics& statistics, const std::string& name) {
  const auto found = statistics.find(name);
  return found == statistics.end() ? 0 : found->second;
}

bool is_tag(const Schema& schema, size_t attribute) {
  return schema.attributes[attribute].type == Attribute::Type::kTag;
}

// All TEXT attributes share their terms, but each TAG attribute has its own.
uint64_t hash_of(Kind kind, std::string_view text, const Schema& schema, size_t attribute) {
  return xxh3(text, fold(std::to_underlying(kind), is_tag(schema, attribute) ? attribute + 1 : 0));
}

uint64_t hash_of(const TermPattern& pattern, const Condition& condition, const Schema& schema) {
  return hash_of(pattern.kind, pattern.text, schema, condition.attributes[0]);
}

// The attributes whose terms count for a term or phrase, whichever of them it names.
std::span<const size_t> counted_attributes(const Condition& condition, const Schema& schema,
                                           std::span<const size_t> text_attributes) {
  return is_tag(schema, condition.attributes[0]) ? std::span(condition.attributes) : text_attributes;
}

bool has_score(const Condition& condition) {
  if (condition.weight == 0 || condition.sort == Sort::kNot || condition.sort == Sort::kRange) return false;
  return condition.sort == Sort::kAll || !condition.attributes.empty() ||
         std::ranges::any_of(condition.operands, has_score);
}

// Visits the patterns that have a score.
void for_each_pattern(const Condition& condition, const auto& visitor) {
  if (condition.sort == Sort::kNot) return;
  for (const Condition& operand : condition.operands) for_each_pattern(operand, visitor);
  if (condition.attributes.empty()) return;
  for (const TermPattern& pattern : condition.patterns) visitor(pattern, condition);
}

size_t max_expansions_of(const Condition& condition) {
  size_t prefixes = 0;
  for_each_pattern(condition, [&](const TermPattern& pattern, const Condition&) {
    if (pattern.kind == Kind::kPrefix) ++prefixes;
  });
  return std::min(kMaxExpansionsOfPrefix, kMaxExpansionsOfQuery / std::max<size_t>(prefixes, 1));
}

// The first term of the attributes that begins with `prefix` and is not before `from`.
std::optional<std::string> next_expansion(std::string_view prefix, std::string_view from,
                                          std::span<const size_t> attributes, const Index& index) {
  const std::string* first = nullptr;
  for (const size_t attribute : attributes) {
    const std::string* term = index.terms(attribute)->term_from(from);
    if (term != nullptr && term->starts_with(prefix) && (first == nullptr || *term < *first)) first = term;
  }
  return first != nullptr ? std::optional(*first) : std::nullopt;
}

// The C library's logarithm differs between its versions. This one uses only operations that IEEE 754 defines.
double logarithm(double number) {
  constexpr int kLastPower = 31;
  int exponent = 0;
  double fraction = std::frexp(number, &exponent);
  if (fraction < std::numbers::sqrt2 / 2) {  // otherwise digits cancel for a number near 1
    fraction *= 2;
    --exponent;
  }
  const double ratio = (fraction - 1) / (fraction + 1);
  double series = 0;
  for (int power = kLastPower; power > 0; power -= 2) series = series * ratio * ratio + 1.0 / power;
  return 2 * ratio * series + exponent * std::numbers::ln2;
}

double rarity_of(uint64_t having, uint64_t keys) {
  const auto lacking = static_cast<double>(keys - std::min(keys, having));
  return logarithm(1 + (lacking + 0.5) / (static_cast<double>(having) + 0.5));
}

}  // namespace

bool needs_statistics(const Condition& condition, const Schema& schema) {
  return has_score(condition) && !text_attributes_of(schema).empty();
}

ScoreStatistics score_statistics(const Condition& condition, const Index& index, const Index::View& view,
                                 storage::Pace& pace) {
  if (!needs_statistics(condition, index.schema)) return {};
  ScoreStatistics statistics{{kKeys, view.ids->size()}, {kLength, view.length}};
  const std::vector<size_t> text_attributes = text_attributes_of(index.schema);
  const size_t max_expansions = max_expansions_of(condition);
  for_each_pattern(condition, [&](const TermPattern& pattern, const Condition& owner) {
    const std::span attributes = counted_attributes(owner, index.schema, text_attributes);
    const std::string name = name_of(hash_of(pattern, owner, index.schema));
    pace.spend(Footprint::kEffortOfEntry + pattern.text.size());
    if (const auto known = statistics.lower_bound(name); known != statistics.end() && known->first.starts_with(name))
      return;
    const auto count = [&](const TermPattern& term, const std::string& under) {
      const size_t having = with_term(term, attributes, index, *view.ids, pace).size();
      if (having > 0) statistics.emplace(under, having);
      return having > 0;
    };
    if (pattern.kind != Kind::kPrefix) {
      count(pattern, name);
      return;
    }
    std::string from = pattern.text;
    for (size_t left = max_expansions; left > 0;) {
      const std::optional<std::string> term = next_expansion(pattern.text, from, attributes, index);
      pace.spend(Footprint::kEffortOfEntry * attributes.size() + from.size());
      if (!term) break;
      if (term->size() <= kMaxExpansionBytes && count({Kind::kExact, *term}, name + *term)) --left;
      from = *term + '\0';
    }
  });
  return statistics;
}

Scorer::Scorer(const Condition& condition, const Index& index, const ScoreStatistics& of_all_shards,
               storage::Pace& pace, std::function<void(size_t)> take_memory)
    : index_(index), pace_(pace), take_memory_(std::move(take_memory)), keys_(number_in(of_all_shards, kKeys)) {
  const uint64_t length = number_in(of_all_shards, kLength);
  if (keys_ == 0 || length == 0 || !needs_statistics(condition, index.schema)) return;
  mean_length_ = static_cast<double>(length) / static_cast<double>(keys_);
  max_expansions_ = max_expansions_of(condition);
  text_attributes_ = text_attributes_of(index.schema);
  add_certain(condition, 1, of_all_shards);
  for (auto& [attribute, addresses] : addresses_) {
    std::ranges::sort(addresses.entries, {}, &Addresses::Entry::term);
    pace_.spend(Footprint::kEffortOfEntry * addresses.entries.size());
  }
}

// Every hit meets this condition, so the parts without a score need no test, and a single tag no search.
void Scorer::add_certain(const Condition& condition, double weight, const ScoreStatistics& statistics) {
  pace_.spend(0);
  if (!has_score(condition)) return;
  const double own_weight = weight * static_cast<double>(condition.weight);
  if (condition.sort == Sort::kAnd) {
    for (const Condition& operand : condition.operands) add_certain(operand, own_weight, statistics);
  } else if (condition.sort == Sort::kAll) {
    certain_rarity_ += own_weight;
  } else if (condition.patterns.size() == 1 && condition.patterns[0].kind == Kind::kExact &&
             is_tag(index_.schema, condition.attributes[0])) {
    const uint64_t hash = hash_of(condition.patterns[0], condition, index_.schema);
    certain_rarity_ += own_weight * rarity_of(number_in(statistics, name_of(hash)), keys_);
  } else {
    nodes_.emplace_back(node_of(condition, statistics), weight).first.is_certain = true;
  }
}

Scorer::Node Scorer::node_of(const Condition& condition, const ScoreStatistics& statistics) {
  Node node{&condition};
  node.operands.reserve(condition.operands.size());
  for (const Condition& operand : condition.operands) node.operands.push_back(node_of(operand, statistics));
  pace_.spend(0);
  if (condition.patterns.empty() || condition.attributes.empty()) return node;
  for (const TermPattern& pattern : condition.patterns) {
    const uint64_t hash = hash_of(pattern, condition, index_.schema);
    if (pattern.kind == Kind::kPrefix) {
      node.prefixes.push_back({pattern.text, hash});
      add_expansions(hash, statistics);
    } else {
      node.terms.push_back({hash, rarity_of(number_in(statistics, name_of(hash)), keys_)});
      if (wanted_.insert(hash).second)
        for (const size_t attribute : counted_attributes(condition, index_.schema, text_attributes_))
          add_addresses(pattern, hash, attribute);
    }
    pace_.spend(Footprint::kEffortOfEntry + pattern.text.size());
  }
  std::ranges::sort(node.terms, {}, &Wanted::hash);
  return node;
}

uint64_t Scorer::Addresses::bit_of(const Terms::Term* term) {
  constexpr int kBitsOfShift = 6;
  constexpr uint64_t kGoldenRatio = 0x9e37'79b9'7f4a'7c15;
  return uint64_t{1} << (std::bit_cast<uintptr_t>(term) * kGoldenRatio >> (64 - kBitsOfShift));
}

// The terms of a view's keys keep their addresses. So if another term is erased, none of them can get its address.
void Scorer::add_addresses(const TermPattern& pattern, uint64_t hash, size_t attribute) {
  const double weight = index_.schema.attributes[attribute].weight;
  const uint64_t frequency = pattern.kind == Kind::kStem ? stem_frequency_of(weight) : frequency_of(weight);
  std::vector<const Terms::Term*> terms;  // only a few words have the same stem
  const auto note = [&](const Terms::Term& term) {
    terms.push_back(&term);
    return Footprint::kEffortOfEntry;
  };
  index_.terms(attribute)->visit(pattern, note, pace_);
  if (terms.empty()) return;
  take_memory_(3 * sizeof(Addresses::Entry) * terms.size());  // the list doubles
  Addresses& addresses = addresses_[attribute];
  for (const Terms::Term* term : terms) {
    addresses.entries.push_back({term, hash, frequency});
    addresses.bits |= Addresses::bit_of(term);
  }
}

void Scorer::add_expansions(uint64_t prefix_hash, const ScoreStatistics& statistics) {
  const auto [place, is_new] = expansions_.try_emplace(prefix_hash);
  if (!is_new) return;
  const std::string name = name_of(prefix_hash);
  for (auto next = statistics.lower_bound(name);
       next != statistics.end() && next->first.starts_with(name) && place->second.size() < max_expansions_; ++next) {
    place->second.emplace(next->first.substr(name.size()), rarity_of(next->second, keys_));
    pace_.spend(Footprint::kEffortOfEntry);
  }
}

double Scorer::score_of(Id id) const {
  if (is_constant()) return 0;
  set_length(index_.length_of(id));
  double score = certain_rarity_ * saturated(1);
  if (!nodes_.empty()) find_terms(id);
  for (const auto& [node, weight] : nodes_) score += weight * score_of(node, id).value_or(0);
  return bounded(score);
}

double Scorer::score_of_length(uint64_t length) const {
  if (is_constant()) return 0;
  set_length(length);
  return bounded(certain_rarity_ * saturated(1));
}

void Scorer::set_length(uint64_t length) const {
  const float weighted = kLengthWeight * static_cast<float>(length);
  damping_ = kSaturation * (1 - kLengthWeight + weighted / mean_length_);
}

double Scorer::bounded(double score) const {
  return std::min(score * index_.schema.score, std::numeric_limits<double>::max());
}

double Scorer::saturated(uint64_t frequency) const {
  return static_cast<double>(frequency) * (kSaturation + 1) / (static_cast<double>(frequency) + damping_);
}

void Scorer::find_terms(Id id) const {
  found_.clear();
  const auto merge_equal = [this] {
    std::ranges::sort(found_);
    size_t kept = 0;
    for (const Found& next : found_) {
      if (kept > 0 && found_[kept - 1].hash == next.hash && found_[kept - 1].attribute == next.attribute)
        found_[kept - 1].frequency += next.frequency;
      else
        found_[kept++] = next;
    }
    found_.resize(kept);
  };
  // So `found_` does not grow with the repetitions in a long text.
  constexpr size_t kMinUnmerged = 1024;
  size_t merge_at = kMinUnmerged;
  for (const auto& [attribute, addresses] : addresses_) {
    const std::span terms = index_.terms(attribute)->terms_of(id);
    pace_.spend(terms.size_bytes());
    for (const Terms::Term* term : terms) {
      if ((addresses.bits & Addresses::bit_of(term)) == 0) continue;
      for (const auto& entry : std::ranges::equal_range(addresses.entries, term, {}, &Addresses::Entry::term)) {
        found_.push_back({entry.hash, attribute, entry.frequency});
        pace_.spend(0);
      }
      if (found_.size() < merge_at) continue;
      merge_equal();
      merge_at = 2 * found_.size() + kMinUnmerged;
    }
  }
  merge_equal();
}

Scorer::Score Scorer::score_of(const Node& node, Id id) const {
  const Condition& condition = *node.condition;
  pace_.spend(0);
  Score score;
  switch (condition.sort) {
    case Sort::kAll: score = saturated(1); break;
    case Sort::kTerm:
    case Sort::kPhrase: score = score_of_terms(node, id); break;
    case Sort::kRange: {
      const std::span values = index_.numbers(condition.attributes[0])->values_of(id);
      pace_.spend(values.size_bytes());
      if (std::ranges::any_of(values, [&](double value) { return condition.range.contains(value); })) score = 0;
      break;
    }
    case Sort::kNot:
      if (!score_of(node.operands[0], id)) score = 0;
      break;
    case Sort::kAnd:
    case Sort::kOr:
      for (const Node& operand : node.operands) {
        const Score part = score_of(operand, id);
        if (!part && condition.sort == Sort::kAnd) return std::nullopt;
        if (part) score = score.value_or(0) + *part;
      }
      break;
  }
  return score.transform([&](double sum) { return sum * static_cast<double>(condition.weight); });
}

Scorer::Score Scorer::score_of_terms(const Node& node, Id id) const {
  const Condition& condition = *node.condition;
  double score = 0;
  size_t matched = 0;
  // Either list may be much longer than the other, so each skips to the next hash of the other.
  auto wanted = node.terms.begin();
  for (auto found = found_.begin(); wanted != node.terms.end() && found != found_.end(); pace_.spend(0)) {
    if (wanted->hash < found->hash) {
      wanted = std::ranges::lower_bound(wanted, node.terms.end(), found->hash, {}, &Wanted::hash);
    } else if (found->hash < wanted->hash) {
      found = std::ranges::lower_bound(found, found_.end(), wanted->hash, {}, &Found::hash);
    } else {
      uint64_t frequency = 0;
      bool is_named = false;
      for (auto same = found; same != found_.end() && same->hash == wanted->hash; ++same) {
        frequency += same->frequency;
        is_named = is_named || std::ranges::binary_search(condition.attributes, same->attribute);
        pace_.spend(0);
      }
      if (is_named) {
        score += wanted->rarity * saturated(is_tag(index_.schema, found->attribute) ? 1 : frequency);
        ++matched;
      }
      ++wanted;
    }
  }
  for (const Prefix& prefix : node.prefixes) {
    const Score part = score_of_prefix(prefix, condition, id);
    score += part.value_or(0);
    matched += part ? 1 : 0;
  }
  const bool is_met =
      condition.sort == Sort::kTerm
          ? matched > 0
          : matched == condition.patterns.size() &&
                (node.is_certain || has_in_a_row(id, condition.patterns, text_attributes_, index_, pace_));
  return is_met ? Score(score) : std::nullopt;
}

Scorer::Score Scorer::score_of_prefix(const Prefix& prefix, const Condition& condition, Id id) const {
  const auto for_each_term = [&](std::span<const size_t> attributes, const auto& visitor) {
    for (const size_t attribute : attributes) {
      const std::span terms = index_.terms(attribute)->terms_of(id);
      for (const Terms::Term* term : terms)
        if (term != nullptr) visitor(term->first, attribute);
      pace_.spend(terms.size_bytes());
    }
  };
  const std::string* first = nullptr;
  for_each_term(condition.attributes, [&](const std::string& term, size_t) {
    if (term.starts_with(prefix.text) && (first == nullptr || term < *first)) first = &term;
  });
  if (first == nullptr) return std::nullopt;
  const auto& rarities = expansions_.at(prefix.hash);
  const auto rarity = rarities.find(*first);
  if (rarity == rarities.end()) return 0;
  if (is_tag(index_.schema, condition.attributes[0])) return rarity->second * saturated(1);
  uint64_t frequency = 0;
  for_each_term(text_attributes_, [&](const std::string& term, size_t attribute) {
    if (term == *first) frequency += frequency_of(index_.schema.attributes[attribute].weight);
  });
  return rarity->second * saturated(frequency);
}

}  // namespace mneme::search
