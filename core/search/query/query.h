// The arguments of FT.SEARCH, and its query as a tree. docs/store/DOCUMENTS.md has the syntax.
#pragma once

#include <map>

#include "core/search/index/index.h"

namespace mneme::search {

struct Condition {
  enum class Sort : uint8_t { kAll, kTerm, kPhrase, kRange, kAnd, kOr, kNot };  // the cheapest first

  Sort sort = Sort::kAll;
  std::vector<Condition> operands;
  // For a term, phrase or range: the attributes, ascending. One of them must match.
  std::vector<size_t> attributes;
  // For a term: sorted patterns, one of which must match. For a phrase: its words.
  std::vector<TermPattern> patterns;
  NumberRange range;
  size_t weight = 1;  // how often it counts in a score
};

// Makes a kAnd or kOr, or returns the only operand. The operands come in the order of Sort, and equal ones become one
// with the sum of their weights.
[[nodiscard]] Condition joined(Condition::Sort sort, std::vector<Condition> operands);
[[nodiscard]] Condition negated(Condition condition);

struct Nearest {
  size_t count = 0;
  size_t attribute = 0;
  Vector vector;
  size_t breadth = 0;
  std::string name;  // The name of the distance in the reply.
};

struct Returned {
  std::string_view source;
  std::string_view name;
};

// The views are into the arguments.
struct Query {
  Condition condition;
  std::optional<Nearest> nearest;
  std::optional<kv::Args> keys;                   // INKEYS
  std::optional<std::vector<Returned>> returned;  // RETURN. Without it, the reply has the whole value.
  std::string_view sorted_by;                     // SORTBY. If empty, hits are sorted by distance or score.
  bool is_descending = false;
  bool shows_scores = false;
  size_t offset = 0;
  size_t count = 10;
  size_t bytes = 0;  // An upper bound on the memory that this object holds.

  bool shows_content() const { return !returned || !returned->empty(); }
};

// What the options say about the text of a query.
struct QuerySyntax {
  size_t dialect = 1;
  bool is_verbatim = false;
  bool keeps_stop_words = false;
  kv::Args text_attributes;  // INFIELDS; empty: all
  std::map<std::string_view, std::string_view> parameters;
};

// The errors of these three functions are replies. `words` begins with the query.
[[nodiscard]] Result<Query> parse_search(kv::Args words, const kv::indexes::Schema& schema, const Language& language);
// Fills in the condition and `nearest`, and adds their memory to `bytes`.
[[nodiscard]] Result<void> parse_query_text(std::string_view text, const QuerySyntax& syntax,
                                            const kv::indexes::Schema& schema, const Language& language, Query& query);
[[nodiscard]] Result<double> parse_bound(std::string_view text);  // Parses a bound of a range, which may be infinite.

}  // namespace mneme::search
