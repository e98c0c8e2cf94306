// JSONPath (RFC 9535), with what RedisJSON adds:
//
//   .a[0]  a.b  .       an *old path*, without the $. Commands reply with one value for it, instead of a list
//   $.a-b  $.1  $.[0]   names of any letters, digits and -_`~+#%$^/: need no quotes; a dot may precede a bracket
//   @.a =~ "^x"         true if the regular expression (RE2) matches a part of the string
//   @.* == 1            any query may be compared; it has a value if it selects exactly one
//
// As in RedisJSON, and unlike the RFC, two queries that both select nothing are not equal.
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
  std::vector<Segment> segments;  // of a query
  bool is_relative = false;       // the query begins with @

  bool is_logical() const { return operation < Operation::kQuery; }
};

struct Selector {
  enum class Sort : uint8_t { kName, kIndex, kWildcard, kSlice, kFilter };

  Sort sort = Sort::kWildcard;
  std::string name;              // with its quotes
  std::optional<int64_t> start;  // also the index
  std::optional<int64_t> end;
  int64_t step = 1;
  std::vector<Expression> filter;  // one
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

  bool is_root() const { return segments.empty(); }
  bool is_singular() const { return std::ranges::all_of(segments, &Segment::is_singular); }
};

// Errors are replies.
[[nodiscard]] Result<Path> parse_path(std::string_view text);

using Matches = boost::container::small_vector<Match, 1>;
// In the order of the RFC. Tells the document's meter, which bounds the time and memory.
[[nodiscard]] Matches select(std::span<const Segment> segments, const Document& document, Text root);
inline Matches select(const Path& path, const Document& document) {
  return select(path.segments, document, document.root());
}

}  // namespace mneme::kv::json
