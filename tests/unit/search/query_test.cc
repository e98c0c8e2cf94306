// Tests the parser of queries by what they find, and the versions of an index.
#include <fmt/format.h>

#include "core/base/hash.h"
#include "tests/test.h"
#include "tests/unit/search/small_index.h"

using namespace mneme;
using namespace mneme::search;
using search::testing::KeySet;
using search::testing::SmallIndex;

namespace {

// Spells random queries with as few brackets as the precedence allows, or with more.
class QueryWriter {
 public:
  struct Written {
    std::string text;
    KeySet keys;
    int looseness = 0;  // 1: an intersection, 2: a union
  };

  explicit QueryWriter(uint64_t seed) : bits_(seed) {}

  Written draw(int depth) {
    const uint64_t way = depth == 0 ? 0 : below(4);
    if (way == 0) return leaf();
    const Written a = draw(depth - 1);
    if (way == 1) return {"-(" + a.text + ")", ~a.keys};
    const Written b = draw(depth - 1);
    const int looseness = way == 2 ? 1 : 2;
    const std::string left = operand(a, looseness);
    const std::string between = way == 2 ? " " + blanks() : blanks() + "|" + blanks();
    // A field would end a union of three or more words: `a | b | c @n:[1 2]` is `(a | b | c) @n:[1 2]`.
    const bool may_end_union = way == 3 && b.looseness > 0 && !left.contains('@') && b.text.contains('@');
    return {left + between + operand(b, may_end_union ? 0 : looseness), way == 2 ? a.keys & b.keys : a.keys | b.keys,
            looseness};
  }

 private:
  uint64_t below(uint64_t count) { return (bits_ = mix(bits_ + 1)) % count; }
  std::string blanks() { return std::array{"", " ", "  "}[below(3)]; }

  std::string operand(const Written& inner, int looseness) {
    return inner.looseness > looseness || below(4) == 0 ? "(" + blanks() + inner.text + ")" : inner.text;
  }

  static KeySet keys_with(const auto& holds) {
    KeySet keys;
    for (size_t key = 0; key < keys.size(); ++key) keys[key] = holds(key);
    return keys;
  }

  Written leaf() {
    const uint64_t a = below(3);
    const uint64_t b = below(3);
    const uint64_t low = below(64);
    const uint64_t high = low + below(40);
    const auto with_bits = [](uint64_t bits) { return keys_with([=](size_t key) { return (key & bits) != 0; }); };
    switch (below(6)) {
      case 0: return {fmt::format("@tag:{{{1}T{0}{1}|{1}t{2}}}", a, blanks(), b), with_bits(1 << a | 1 << b)};
      case 1: return {fmt::format("W{}", a), with_bits(8 << a)};
      case 2: return {fmt::format("@text:(w{}|w{}*)", a, b), with_bits(8 << a | 8 << b)};
      case 3: return {"\"w0 w2\"", keys_with([](size_t key) { return key >> 3 == 0b101; })};
      case 4: return {fmt::format("@number:[-inf ({}]", high), keys_with([=](size_t key) { return key < high; })};
      default:
        return {fmt::format("@number:[{} {}.5]", low, high),
                keys_with([=](size_t key) { return key >= low && key <= high; })};
    }
  }

  uint64_t bits_;
};

Result<Query> parsed(const SmallIndex& small, std::string_view text, std::string_view dialect = "2") {
  return parse_search(std::array<std::string_view, 3>{text, "DIALECT", dialect}, small.index.schema,
                      small.index.language);
}

}  // namespace

TEST_CASE("a query finds the same keys however it is spelled", "[search]") {
  SmallIndex small;
  for (uint64_t seed = 1; seed <= 3000; ++seed) {
    const QueryWriter::Written written = QueryWriter(seed).draw(4);
    INFO(written.text);
    const Result<Query> query = parsed(small, written.text);
    REQUIRE(query.has_value());
    REQUIRE(small.matches(query->condition) == written.keys);
  }
}

TEST_CASE("a query that is cut short or nested too deeply is refused", "[search]") {
  const SmallIndex small;
  for (const std::string& text : {std::string("(w0"), std::string("@tag:{t0"), std::string("@number:[1"),
                                  std::string("w0|"), std::string(100'000, '(') + "w0" + std::string(100'000, ')')})
    CHECK_FALSE(parsed(small, text).has_value());
}

TEST_CASE("a view keeps the keys of its moment, and their memory returns when it ends", "[search]") {
  SmallIndex small;
  const Condition tagged = parsed(small, "@tag:{t0}").value().condition;
  const size_t full = small.bytes;
  {
    const Index::View view = small.index.view();
    for (size_t key = 0; key < KeySet().size(); ++key) small.index.erase(std::to_string(key), small.footprint);
    small.index.purge_unseen(small.footprint);
    CHECK(small.matches(tagged).none());
    CHECK(matches_of(tagged, small.index, *view.ids, small.pace).size() == 32);
  }
  small.index.purge_unseen(small.footprint);
  CHECK(small.index.keys().empty());
  CHECK(small.bytes - small.index.unused_bytes() < full / 2);
}
