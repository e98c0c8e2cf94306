// JSONPath (RFC 9535), with what RedisJSON adds:
//
//   .a[0]  a.b  .       an *old path*, without the $. Commands reply with one value for it, instead of a list
//   $.a-b  $.1  $.[0]   names of any letters, digits and -_`~+#%$^/: need no quotes; a dot may precede a bracket
//   @.a =~ "^x"         true if the regular expression (pattern.h) matches a part of the string
//   @.* == 1            any query may be compared; the comparison holds if it does for one of the selected values
//
// As in RedisJSON, and unlike the RFC: two queries that both select nothing are not equal; false is less than true;
// <= never holds for arrays and objects; and an index before the beginning of an array selects its first element.
//
// Without Rules::redis_8_paths, only a query that selects exactly one value can be compared, and the last three points
// follow the RFC.
#pragma once

#include <boost/container/small_vector.hpp>
#include <vector>

#include "core/kv/json/document.h"

namespace mneme::kv::json {

struct Segment;

// A node of a filter.
struct Expression {
  enum class Operation : uint8_t {
    // These are true or false.
    kOr,
    kAnd,
    kNot,
    kEqual,
    kLess,
    kLessOrEqual,
    kFind,  // =~
    kMatch,
    kSearch,
    // These are a value, or nothing. A query is also true if it selects something.
    kQuery,
    kLiteral,
    kLength,
    kCount,
    kValue,
  };

  Operation operation = Operation::kQuery;
  std::vector<Expression> operands;
  std::string literal;            // compact text
  std::vector<Segment> segments;  // Used only by kQuery.
  bool is_relative = false;       // the query begins with @

  bool is_logical() const { return operation < Operation::kQuery; }
  // The operators compare each value of a query, whereas functions need exactly one.
  bool compares_all_values() const { return operation >= Operation::kEqual && operation <= Operation::kFind; }
};

struct Selector {
  enum class Sort : uint8_t { kName, kIndex, kWildcard, kSlice, kFilter };

  Sort sort = Sort::kWildcard;
  std::string name;              // Includes the quotes.
  std::optional<int64_t> start;  // For kIndex, this is the index.
  std::optional<int64_t> end;
  int64_t step = 1;
  std::vector<Expression> filter;  // Has one element for kFilter, and none otherwise.
};

// NOLINTNEXTLINE(bugprone-exception-escape): a small_vector allocates nothing when it is moved
struct Segment {
  boost::container::small_vector<Selector, 1> selectors;
  bool descends = false;  // ..

  bool is_singular() const { return !descends && selectors.size() == 1 && selectors[0].sort <= Selector::Sort::kIndex; }
};

struct Path {
  std::vector<Segment> segments;
  bool is_old = false;
  const Rules* rules = &kNewestRules;  // The rules under which the path was parsed, and under which it selects.
  // True if nodes of the last release may select other values with one of the path's filters, or stall on a pattern.
  bool needs_newest_rules = false;

  bool is_root() const { return segments.empty(); }
  bool is_singular() const { return std::ranges::all_of(segments, &Segment::is_singular); }
  // An upper bound on the path's memory, the same on all replicas. Leaves out compiled patterns, which select() builds
  // and charges.
  size_t bytes() const;
};

// The memory that the meter is charged for each byte of a path or a pattern, before parsing.
inline constexpr uint64_t kBytesOfPathByte = 160;

// An error's message is the reply for the client. `rules` must outlive the path.
[[nodiscard]] Result<Path> parse_path(std::string_view text, const Rules& rules = kNewestRules);

// Ends a selection that cannot be answered, such as for a pattern in the document that pattern.h refuses. A caller that
// does not catch it by its type gives up as for a selection that is too costly.
struct UnsupportedSelection : Meter::Stop {
  Error error;  // The message is the reply for the client.
};

using Matches = boost::container::small_vector<Match, 1>;
// Returns the matches in the order of the RFC. Charges the document's meter, which bounds time and memory. May throw
// UnsupportedSelection.
[[nodiscard]] Matches select(std::span<const Segment> segments, const Rules& rules, const Document& document,
                             Text root);
inline Matches select(const Path& path, const Document& document) {
  return select(path.segments, *path.rules, document, document.root());
}

}  // namespace mneme::kv::json
