#include "core/search/index/terms.h"

namespace mneme::search {

namespace {

constexpr size_t kBytesOfOccurrence = 20;  // in the key's list, which doubles, and in a bitmap
constexpr size_t kBytesOfBitmap = 160;
constexpr size_t kMinStemmedBytes = 4;  // MINSTEMLEN of RediSearch

// Returns the effort, in bytes of storage::Pace.
size_t add_ids(const Terms::Posting& posting, const Ids& within, Ids& found) {
  constexpr size_t kIdsForByte = 4;
  if (!posting.many) {
    if (within.contains(posting.first)) found.add(posting.first);
    return Footprint::kEffortOfEntry;
  }
  if (found.is_empty())
    found = *posting.many & within;
  else
    found |= *posting.many & within;
  return Footprint::kEffortOfEntry + posting.many->size() / kIdsForByte;
}

// The C library's pow() differs between its versions.
double power(double base, size_t exponent) {
  double product = 1;
  for (; exponent > 0; exponent /= 2) {
    if (exponent % 2 == 1) product *= base;
    base *= base;
  }
  return product;
}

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
  if (is_new && language_ != nullptr && term->first.size() >= kMinStemmedBytes) {
    if (std::string stem = language_->stem_of(term->first); stem != term->first) posting.stem = std::move(stem);
  }
  if (is_new && !posting.stem.empty()) by_stem_.emplace(posting.stem, term->first);
  if (!posting.many && posting.first != id) (posting.many = std::make_unique<Ids>())->add(posting.first);
  if (posting.many) posting.many->add(id);
  own_terms(id).push_back(&*term);
  footprint.grow(kBytesOfOccurrence + bytes_of(*term) - before);
}

void Terms::append_gap(Id id, Footprint& footprint) {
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

void Terms::find(const TermPattern& pattern, const Ids& within, Ids& found, storage::Pace& pace) const {
  visit(pattern, [&](const Term& term) { return add_ids(term.second, within, found); }, pace);
}

void Terms::visit(const TermPattern& pattern, const std::function<size_t(const Term&)>& visitor,
                  storage::Pace& pace) const {
  constexpr size_t kEffortAtOnce = 65'536;
  if (pattern.kind == TermPattern::Kind::kExact) {
    const auto term = dictionary_.find(pattern.text);
    pace.spend(term == dictionary_.end() ? Footprint::kEffortOfEntry : visitor(*term));
    return;
  }
  // Terms may be erased during a pause, so each iteration seeks again.
  for (std::optional<std::string> from = pattern.kind == TermPattern::Kind::kPrefix ? pattern.text : ""; from;) {
    size_t effort = Footprint::kEffortOfEntry;
    const std::string first = *std::exchange(from, std::nullopt);
    const auto visit_one = [&](const Term& term) {
      if (effort < kEffortAtOnce)
        effort += visitor(term);
      else
        from = term.first;
    };
    if (pattern.kind == TermPattern::Kind::kPrefix) {
      for (auto term = dictionary_.lower_bound(first);
           !from && term != dictionary_.end() && term->first.starts_with(pattern.text); ++term)
        visit_one(*term);
    } else {
      for (auto pair = by_stem_.lower_bound({pattern.text, first});
           !from && pair != by_stem_.end() && pair->first == pattern.text; ++pair)
        visit_one(*dictionary_.find(pair->second));
    }
    pace.spend(effort);
  }
}

// Each index that gets a key with a term needs that term in its dictionary.
size_t Terms::bytes_of_dividing(size_t indexes, storage::Pace& pace) const {
  constexpr size_t kTermsAtOnce = 256;
  const auto count = static_cast<double>(indexes);
  double bytes = 0;
  // Terms may be erased during a pause, so each iteration seeks again.
  for (std::string from;; pace.spend(kTermsAtOnce * Footprint::kEffortOfEntry)) {
    auto term = dictionary_.lower_bound(from);
    for (size_t left = kTermsAtOnce; left > 0 && term != dictionary_.end(); --left, ++term) {
      if (!term->second.many) continue;
      const size_t keys = term->second.many->size();
      // The expected numbers of indexes with none of these keys, and with exactly one, which needs no bitmap.
      const double misses_all_but_one = power(1 - 1 / count, keys - 1);
      const double with_none = (count - 1) * misses_all_but_one;
      const double with_one = static_cast<double>(keys) * misses_all_but_one;
      bytes += (count - with_none - 1) * static_cast<double>(bytes_of(*term)) - with_one * kBytesOfBitmap;
    }
    if (term == dictionary_.end()) return static_cast<size_t>(std::max(bytes, 0.0));
    from = term->first;
  }
}

std::span<Terms::Term* const> Terms::terms_of(Id id) const {
  return id < by_id_.size() ? by_id_[id] : std::span<Term* const>();
}

const std::string* Terms::term_from(std::string_view text) const {
  const auto term = dictionary_.lower_bound(text);
  return term == dictionary_.end() ? nullptr : &term->first;
}

}  // namespace mneme::search
