// Fuzz target for the arguments of FT.CREATE and FT.SEARCH, which newlines separate. Nothing crashes, a query and
// its negation divide the keys of an index between them, and all scores are finite.
#include <cmath>
#include <ranges>

#include "core/search/query/matching.h"
#include "core/search/query/scoring.h"
#include "tests/fuzz/target.h"
#include "tests/unit/search/small_index.h"

namespace search = mneme::search;
using mneme::fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static search::testing::SmallIndex small;
  const std::vector<char> block(data, data + size);
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(block, '\n')) words.emplace_back(word);
  if (words.empty()) return 0;
  if (const auto schema = mneme::kv::indexes::parse_schema(words))
    require(!search::Index(search::Blueprint(*schema, small.tuning)).schema.attributes.empty(),
            "an accepted schema gives an index");
  auto query = search::parse_search(words, small.index.schema, small.index.language);
  if (!query) return 0;
  const search::Condition negation{.sort = search::Condition::Sort::kNot, .operands = {query->condition}};
  require((small.matches(query->condition) ^ small.matches(negation)).all(), "a key matches a query or its negation");
  const search::Index::View view = small.index.view();
  const search::Scorer scorer(query->condition, small.index,
                              search::score_statistics(query->condition, small.index, view, small.pace), small.pace,
                              [](size_t) {});
  for (const search::Id id : search::matches_of(query->condition, small.index, *view.ids, small.pace).list())
    require(std::isfinite(scorer.score_of(id)), "a score is finite");
  return 0;
}

std::vector<std::string> fuzz_corpus() {
  return {
      "-@tag:{t0 | t1} @text:w0 w1 | w2* \"w0 the w1\" -(@number:[-inf 1e1])\nINFIELDS\n1\ntext",
      "(@tag:{t1 | t\\-2*} -@number:[(1 +inf]) | \"w0 w1\" w2*\nDIALECT\n2\nLIMIT\n0\n5\nSORTBY\nnumber\nDESC",
      "@text:(w1|$p) @number>=$n=>[KNN 3 @vector $v EF_RUNTIME 9 AS d]\nPARAMS\n6\np\nw\nn\n4\nv\n1234\nDIALECT\n2",
      "*\nRETURN\n3\ntag\nAS\nx\nINKEYS\n1\nk\nFILTER\nnumber\n1\n(5\nVERBATIM\nWITHSCORES",
      "ON\nJSON\nPREFIX\n1\np\nSTOPWORDS\n0\nSCHEMA\n$.a[*]\nAS\na\nTAG\nSEPARATOR\n;\n$.t\nTEXT\nWEIGHT\n2\nSORTABLE",
      "SCHEMA\nv\nVECTOR\nHNSW\n8\nTYPE\nFLOAT64\nDIM\n4\nDISTANCE_METRIC\nCOSINE\nM\n8\nn\nNUMERIC\nNOINDEX"};
}
