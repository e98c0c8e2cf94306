#include "core/search/query/matching.h"

#include <numbers>

namespace mneme::search {

namespace {

using Sort = Condition::Sort;

Ids with_term(const TermPattern& pattern, std::span<const size_t> attributes, const Index& index, const Ids& within,
              storage::Pace& pace) {
  Ids found = attributes.empty() ? Ids() : index.terms(attributes[0])->find(pattern, within, pace);
  for (size_t at = 1; at < attributes.size(); ++at) found |= index.terms(attributes[at])->find(pattern, within, pace);
  return found;
}

Ids with_phrase(const Condition& phrase, const Index& index, const Ids& within, storage::Pace& pace) {
  Ids found;
  for (const size_t attribute : phrase.attributes) {
    const Terms& terms = *index.terms(attribute);
    Ids candidates = within.copy();
    for (const TermPattern& word : phrase.patterns) {
      candidates = terms.find(word, candidates, pace);
      pace.spend(candidates.size());
    }
    for (const Id id : candidates.list()) {
      if (!std::ranges::search(terms.terms_of(id), phrase.patterns, Terms::matches).empty()) found.add(id);
      pace.spend(sizeof(void*) * terms.terms_of(id).size());
    }
  }
  return found;
}

// Each operand looks only among the matches of the cheaper ones.
Ids with_all(const Condition& all, const Index& index, const Ids& within, storage::Pace& pace) {
  std::vector<const Condition*> operands;
  operands.reserve(all.operands.size());
  for (const Condition& operand : all.operands) operands.push_back(&operand);
  std::ranges::stable_sort(operands, {}, &Condition::sort);
  std::optional<Ids> found;
  for (const Condition* operand : operands) found = matches_of(*operand, index, found ? *found : within, pace);
  return found ? std::move(*found) : within.copy();
}

// The C library's logarithm differs between its versions. This one uses only operations that IEEE 754 defines.
double logarithm(double number) {
  constexpr int kLastPower = 31;
  int exponent = 0;
  const double fraction = std::frexp(number, &exponent);
  const double ratio = (fraction - 1) / (fraction + 1);
  double series = 0;
  for (int power = kLastPower; power > 0; power -= 2) series = series * ratio * ratio + 1.0 / power;
  return 2 * ratio * series + exponent * std::numbers::ln2;
}

}  // namespace

Ids matches_of(const Condition& condition, const Index& index, const Ids& within, storage::Pace& pace) {
  constexpr size_t kIdsForByte = 8;
  pace.spend(within.size() / kIdsForByte);
  switch (condition.sort) {
    case Sort::kAll: return within.copy();
    case Sort::kTerm: return with_term(condition.patterns[0], condition.attributes, index, within, pace);
    case Sort::kPhrase: return with_phrase(condition, index, within, pace);
    case Sort::kRange: return index.numbers(condition.attributes[0])->find(condition.range, within, pace);
    case Sort::kAnd: return with_all(condition, index, within, pace);
    case Sort::kNot: return within - matches_of(condition.operands[0], index, within, pace);
    case Sort::kOr: break;
  }
  Ids found;
  for (const Condition& operand : condition.operands) found |= matches_of(operand, index, within, pace);
  return found;
}

Scorer::Scorer(const Condition& condition, const Index& index, const Index::View& view, storage::Pace& pace)
    : index_(index), view_(view), pace_(pace) {
  add_words(condition);
}

void Scorer::add_words(const Condition& condition) {
  if (condition.sort == Sort::kNot) return;
  for (const Condition& operand : condition.operands) add_words(operand);
  if (condition.attributes.empty() ||
      index_.schema.attributes[condition.attributes[0]].type != kv::indexes::Attribute::Type::kText)
    return;
  for (const TermPattern& pattern : condition.patterns) {
    const size_t count = with_term(pattern, condition.attributes, index_, *view_.ids, pace_).size();
    const auto having = static_cast<double>(count);
    words_.push_back({&pattern, condition.attributes, logarithm(1 + (keys_ - having + 0.5) / (having + 0.5))});
    pace_.spend(count);
  }
}

double Scorer::score_of(Id id) const {
  constexpr double kSaturation = 1.2;     // k1
  constexpr double kLengthWeight = 0.75;  // b
  if (is_constant()) return index_.schema.score;
  const double length = index_.words_of(id) * keys_ / static_cast<double>(std::max<uint64_t>(view_.words, 1));
  double score = 0;
  for (const Word& word : words_) {
    double frequency = 0;
    for (const size_t attribute : word.attributes) {
      const std::span terms = index_.terms(attribute)->terms_of(id);
      const auto count =
          std::ranges::count_if(terms, [&](const Terms::Term* term) { return Terms::matches(term, *word.pattern); });
      frequency += index_.schema.attributes[attribute].weight * static_cast<double>(count);
      pace_.spend(sizeof(void*) * terms.size());
    }
    score +=
        word.rarity * (kSaturation + 1) / (1 + kSaturation * (1 - kLengthWeight + kLengthWeight * length) / frequency);
  }
  return score * index_.schema.score;
}

}  // namespace mneme::search
