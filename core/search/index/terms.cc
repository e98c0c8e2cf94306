#include "core/search/index/terms.h"

namespace mneme::search {

namespace {

constexpr size_t kBytesOfOccurrence = 20;  // in the key's list, which doubles, and in a bitmap
constexpr size_t kBytesOfBitmap = 160;

}  // namespace

size_t Terms::bytes_of(const Term& term) {
  constexpr size_t kNodeBytes = 112;
  constexpr size_t kStemNodeBytes = 64;
  const std::string& stem = term.second.stem;
  return kNodeBytes + heap_bytes_of(term.first.size()) + (term.second.many ? kBytesOfBitmap : 0) +
         (stem.empty() ? 0 : kStemNodeBytes + heap_bytes_of(stem.size()));
}

std::vector<Terms::Term*>& Terms::own_terms(Id id) {
  if (id >= by_id_.size()) by_id_.resize(id + 1);
  return by_id_[id];
}

void Terms::append(Id id, std::string text, Footprint& footprint) {
  const auto [term, is_new] = dictionary_.try_emplace(std::move(text), id);
  Posting& posting = term->second;
  const size_t before = is_new ? 0 : bytes_of(*term);
  if (is_new && language_ != nullptr) posting.stem = language_->stem_of(term->first);
  if (is_new && !posting.stem.empty()) by_stem_.emplace(posting.stem, term->first);
  if (!posting.many && posting.first != id) (posting.many = std::make_unique<Ids>())->add(posting.first);
  if (posting.many) posting.many->add(id);
  own_terms(id).push_back(&*term);
  footprint.grow(kBytesOfOccurrence + bytes_of(*term) - before);
}

void Terms::append_gap(Id id, Footprint& footprint) {
  if (own_terms(id).empty()) return;
  own_terms(id).push_back(nullptr);
  footprint.grow(kBytesOfOccurrence);
}

void Terms::remove(Id id, Footprint& footprint) {
  const std::vector<Term*> terms = std::exchange(own_terms(id), {});
  // A term may occur several times, so none is erased before the end.
  std::vector<const Term*> unused;
  for (Term* term : terms) {
    Posting* const posting = term != nullptr ? &term->second : nullptr;
    if (posting != nullptr && posting->many && posting->many->contains(id)) {
      posting->many->remove(id);
      if (posting->many->is_empty()) unused.push_back(term);
    } else if (posting != nullptr && !posting->many && posting->first == id) {
      posting->first = UINT32_MAX;
      unused.push_back(term);
    }
    footprint.shrink(kBytesOfOccurrence);
  }
  for (const Term* term : unused) {
    const size_t bytes = bytes_of(*term);
    by_stem_.erase({term->second.stem, term->first});
    dictionary_.erase(dictionary_.find(term->first));
    footprint.shrink(bytes);
  }
}

Ids Terms::find(const TermPattern& pattern, const Ids& within, storage::Pace& pace) const {
  constexpr size_t kTermsAtOnce = 256;
  Ids found;
  const auto add = [&](const Posting& posting) {
    if (posting.many && found.is_empty())
      found = *posting.many & within;
    else if (posting.many)
      found |= *posting.many & within;
    else if (within.contains(posting.first))
      found.add(posting.first);
  };
  if (!pattern.is_prefix) {
    if (const auto term = dictionary_.find(pattern.text); term != dictionary_.end()) add(term->second);
    for (auto other = pattern.stem ? by_stem_.lower_bound({*pattern.stem, ""}) : by_stem_.end();
         other != by_stem_.end() && other->first == pattern.stem; ++other)
      if (other->second != pattern.text) add(dictionary_.find(other->second)->second);
    return found;
  }
  // Terms may go during a pause, so each round seeks again.
  for (std::string from = pattern.text;;) {
    auto term = dictionary_.lower_bound(from);
    for (size_t left = kTermsAtOnce; left > 0 && term != dictionary_.end() && matches(&*term, pattern); --left)
      add(term++->second);
    if (term == dictionary_.end() || !matches(&*term, pattern)) return found;
    from = term->first;
    pace.spend(kTermsAtOnce * Footprint::kEffortOfEntry);
  }
}

std::span<Terms::Term* const> Terms::terms_of(Id id) const {
  return id < by_id_.size() ? by_id_[id] : std::span<Term* const>();
}

bool Terms::matches(const Term* term, const TermPattern& pattern) {
  if (term == nullptr) return false;
  if (pattern.is_prefix) return term->first.starts_with(pattern.text);
  return term->first == pattern.text || (!term->second.stem.empty() && term->second.stem == pattern.stem);
}

}  // namespace mneme::search
