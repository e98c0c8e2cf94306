// The inverted index of one TAG or TEXT attribute: the keys of each term, and the terms of each key in their order.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "core/search/index/footprint.h"
#include "core/search/index/ids.h"
#include "core/search/index/words.h"

namespace mneme::search {

// Selects terms.
struct TermPattern {
  enum class Kind : uint8_t {
    kExact,   // the term `text`
    kStem,    // the terms whose Posting has the stem `text`
    kPrefix,  // the terms that begin with `text`
  };

  Kind kind = Kind::kExact;
  std::string text;

  auto operator<=>(const TermPattern&) const = default;
};

class Terms {
 public:
  struct Posting {
    Id first = 0;               // the only key, unless there are `many`
    std::unique_ptr<Ids> many;  // most terms have one key, for which a bitmap would be too large
    std::string stem;           // Empty if the term is its own stem or is short, or if the attribute has no stems.
  };
  using Term = std::pair<const std::string, Posting>;

  // `stems` may be null, and otherwise outlives this object.
  explicit Terms(const Language* stems) : language_(stems) {}

  // Adds a term after those that the id already has.
  void append(Id id, std::string term, Footprint& footprint);
  void append_gap(Id id, Footprint& footprint);  // Adds a break between terms, which no phrase can span.
  void remove(Id id, Footprint& footprint);

  // The rest is for ids of a View (index.h), whose terms stay although the index changes.
  // Adds the ids among `within` that have a term matching the pattern to `found`. May suspend.
  void find(const TermPattern& pattern, const Ids& within, Ids& found, storage::Pace& pace) const;
  // Visits the terms that match the pattern, some of which may belong to no id of the view. `visitor` returns its
  // effort, in bytes of storage::Pace, and must not pause.
  void visit(const TermPattern& pattern, const std::function<size_t(const Term&)>& visitor, storage::Pace& pace) const;
  std::span<Term* const> terms_of(Id id) const;  // a gap is null
  // The first term that is not before `text`, or null. It may belong to no id of the view, and may be erased during the
  // next pause.
  const std::string* term_from(std::string_view text) const;
  size_t bytes_of_dividing(size_t indexes, storage::Pace& pace) const;  // see Index

 private:
  using Dictionary = std::map<std::string, Posting, std::less<>>;

  std::vector<Term*>& own_terms(Id id);
  static size_t bytes_of(const Term& term);

  const Language* language_;
  Dictionary dictionary_;
  std::set<std::pair<std::string_view, std::string_view>> by_stem_;  // Pairs of a stem and a term.
  std::deque<std::vector<Term*>> by_id_;
};

}  // namespace mneme::search
