#include "core/search/query/matching.h"

#include <ranges>

namespace mneme::search {

namespace {

using Sort = Condition::Sort;

Ids with_any_term(const Condition& term, const Index& index, const Ids& within, storage::Pace& pace) {
  Ids found;
  for (size_t at = 0; at < term.patterns.size(); ++at) {
    pace.spend(term.patterns[at].text.size());
    if (at > 0 && term.patterns[at] == term.patterns[at - 1]) continue;
    for (const size_t attribute : term.attributes) index.terms(attribute)->find(term.patterns[at], within, found, pace);
  }
  return found;
}

Ids with_phrase(const Condition& phrase, const Index& index, const Ids& within, storage::Pace& pace) {
  Ids candidates = with_term(phrase.patterns[0], phrase.attributes, index, within, pace);
  for (size_t at = 1; at < phrase.patterns.size() && !candidates.is_empty(); ++at)
    candidates = with_term(phrase.patterns[at], phrase.attributes, index, candidates, pace);
  const std::vector<size_t> text_attributes = text_attributes_of(index.schema);
  pace.spend(sizeof(size_t) * index.schema.attributes.size() + candidates.size());
  for (const Id id : candidates.list())
    if (!has_in_a_row(id, phrase.patterns, text_attributes, index, pace)) candidates.remove(id);
  return candidates;
}

// Each operand looks only among the matches of the earlier ones, which are cheaper.
Ids with_all(const Condition& all, const Index& index, const Ids& within, storage::Pace& pace) {
  std::optional<Ids> found;
  for (const Condition& operand : all.operands) {
    found = matches_of(operand, index, found ? *found : within, pace);
    if (found->is_empty()) break;
  }
  return found ? std::move(*found) : within.copy();
}

}  // namespace

std::vector<size_t> text_attributes_of(const kv::indexes::Schema& schema) {
  std::vector<size_t> all;
  for (size_t at = 0; at < schema.attributes.size(); ++at)
    if (schema.attributes[at].type == kv::indexes::Attribute::Type::kText && schema.attributes[at].is_searchable)
      all.push_back(at);
  return all;
}

Ids with_term(const TermPattern& pattern, std::span<const size_t> attributes, const Index& index, const Ids& within,
              storage::Pace& pace) {
  Ids found;
  for (const size_t attribute : attributes) index.terms(attribute)->find(pattern, within, found, pace);
  return found;
}

bool has_in_a_row(Id id, std::span<const TermPattern> words, std::span<const size_t> text_attributes,
                  const Index& index, storage::Pace& pace) {
  std::vector<std::span<Terms::Term* const>> parts;
  parts.reserve(text_attributes.size());
  for (const size_t attribute : text_attributes) parts.push_back(index.terms(attribute)->terms_of(id));
  pace.spend(std::span(parts).size_bytes());
  const auto text = std::views::join(parts);
  for (auto first = text.begin(); first != text.end(); ++first) {
    size_t matched = 0;
    // Word n of the phrase is at most n positions after the first.
    auto next = first;
    for (size_t place = 0; place <= matched && next != text.end() && *next != nullptr; ++place, ++next) {
      const std::string& term = (*next)->first;
      for (; matched < words.size() && term == words[matched].text; ++matched) pace.spend(term.size());
      if (matched == words.size()) return true;
    }
    pace.spend(0);
  }
  return false;
}

Ids matches_of(const Condition& condition, const Index& index, const Ids& within, storage::Pace& pace) {
  constexpr size_t kIdsForByte = 8;
  pace.spend(within.size() / kIdsForByte);
  switch (condition.sort) {
    case Sort::kAll: return within.copy();
    case Sort::kTerm: return with_any_term(condition, index, within, pace);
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

}  // namespace mneme::search
