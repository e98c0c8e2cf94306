// Tests scores: their values, and that they do not depend on how keys are divided among shards.
#include <fmt/format.h>

#include <cmath>
#include <deque>

#include "core/base/hash.h"
#include "tests/test.h"
#include "tests/unit/search/library.h"

using namespace mneme;
using namespace mneme::search;
using search::testing::Library;
using search::testing::Scores;
using search::testing::Words;

namespace {

// The formula of BM25, for one term that `having` of `keys` keys have.
double bm25(double having, double keys, double frequency, double relative_length) {
  return std::log(1 + (keys - having + 0.5) / (having + 0.5)) * frequency * 2.2 /
         (frequency + 1.2 * (0.25 + 0.75 * relative_length));
}

void check_scores(const Scores& found, const Scores& right) {
  REQUIRE(found.size() == right.size());
  for (const auto& [key, score] : right) {
    INFO(key << " has " << found.at(key) << " and not " << score);
    CHECK(std::abs(found.at(key) - score) <= 1e-6 * score);
  }
}

class Dice {
 public:
  explicit Dice(uint64_t seed) : bits_(seed) {}

  uint64_t below(uint64_t count) { return (bits_ = mix(bits_ + 1)) % count; }
  std::string word() {
    return std::array{"run", "runs", "running", "rung", "organ", "organic", "tea", "teas", "the"}[below(9)];
  }
  std::string text() {
    std::string words;
    for (uint64_t left = below(6); left > 0; --left) words += word() + " ";
    return words;
  }
  std::string query(int depth) {
    const uint64_t way = below(depth == 0 ? 6 : 12);
    std::string a = way < 6 ? word() : query(depth - 1);
    const std::string b = way < 6 ? word() : query(depth - 1);
    switch (way) {
      case 0: return a;
      case 1: return "@title:" + a;
      case 2: return "@plain:" + a.substr(0, 2) + "*";
      case 3: return fmt::format("\"{} {}\"", a, b);
      case 4: return fmt::format("@tag:{{{}|{}*}}", a, b.substr(0, 3));
      case 5: return fmt::format("@n:[{} 60]", below(60));
      case 6: return "-(" + a + ")";
      default: return fmt::format("({}){}({})", a, way < 9 ? " " : "|", b);
    }
  }

 private:
  uint64_t bits_;
};

// The same keys in one index, and divided among five.
struct Divided {
  explicit Divided(std::string_view schema) : whole(schema) {
    for (size_t at = 0; at < 5; ++at) shards.emplace_back(schema);
  }
  void put(size_t key, size_t shard, const std::vector<std::pair<std::string, std::string>>& fields) {
    whole.put(std::to_string(key), fields);
    shards[shard].put(std::to_string(key), fields);
  }
  Scores scores_of_shards(const Words& words) {
    ScoreStatistics sum;
    for (Library& shard : shards)
      for (const auto& [name, number] : shard.statistics(words)) sum[name] += number;
    Scores all;
    for (Library& shard : shards) all.merge(shard.scores(words, sum));
    return all;
  }

  Library whole;
  std::deque<Library> shards;
};

struct Drawn : Divided {
  Drawn() : Divided("SCHEMA title TEXT WEIGHT 3 plain TEXT NOSTEM tag TAG n NUMERIC") {
    Dice dice(7);
    for (size_t key = 0; key < 60; ++key)
      put(key, dice.below(1 + key % 4),
          {{"title", dice.text()}, {"plain", dice.text()}, {"tag", dice.word()}, {"n", std::to_string(key)}});
  }
};

}  // namespace

TEST_CASE("the word itself ranks before its stem", "[search]") {
  Library library("SCHEMA text TEXT");
  library.put("donors", {{"text", "organ donors"}});
  library.put("tea", {{"text", "organic green tea"}});
  check_scores(library.scores({"organic"}), {{"donors", 0.754912772}, {"tea", 1.281448567}});
}

TEST_CASE("words, stems, prefixes, tags and ranges count as in Redis", "[search]") {
  Library library("SCORE 0.5 SCHEMA title TEXT WEIGHT 10.9 body TEXT WEIGHT 0.1 tag TAG n NUMERIC");
  library.put("gone", {{"title", "fox fox runs"}, {"tag", "x"}});
  library.put("a", {{"title", "fox runs"}, {"body", "the fox"}, {"tag", "x,x,y"}, {"n", "1"}});  // length 21
  library.put("b", {{"body", "fox tea tea"}, {"tag", "x"}, {"n", "2"}});                         // 3
  library.put("c", {{"tag", "y"}, {"n", "3"}});                                                  // 0
  library.index.erase("gone", library.footprint);
  const auto in_a = [](double having, double frequency) { return bm25(having, 3, frequency, 21.0 / 8) / 2; };
  const auto in_b = [](double having, double frequency) { return bm25(having, 3, frequency, 3.0 / 8) / 2; };
  const double tag_in_c = bm25(2, 3, 1, 0) / 2;
  const double rarity = bm25(2, 3, 1, 1);
  const std::pair<std::string_view, Scores> cases[] = {
      {"fox", {{"a", in_a(2, 11)}, {"b", in_b(2, 1)}}},
      {"@title:fox", {{"a", in_a(2, 11)}}},  // the other field counts, too
      {"fox|fox", {{"a", 2 * in_a(2, 11)}, {"b", 2 * in_b(2, 1)}}},
      {"running", {{"a", in_a(1, 2)}}},
      {"runs", {{"a", in_a(1, 10) + in_a(1, 2)}}},
      {"ru*", {{"a", in_a(1, 10)}}},
      {"\"fox tea\"", {{"b", in_b(2, 1) + in_b(1, 2)}}},
      {"(tea @n:[5 9]) | (fox -runs)", {{"b", in_b(2, 1)}}},
      {"-(-tea)", {{"b", in_b(1, 2)}}},
      {"@tag:{x} @n:[0 9]", {{"a", in_a(2, 1)}, {"b", in_b(2, 1)}}},
      {"@tag:{x|y}", {{"a", 2 * in_a(2, 1)}, {"b", in_b(2, 1)}, {"c", tag_in_c}}},
      {"*", {{"a", in_a(2, 1) / rarity}, {"b", in_b(2, 1) / rarity}, {"c", tag_in_c / rarity}}},
      {"@n:[3 3] | -fox", {{"c", 0}}}};
  for (const auto& [text, right] : cases) {
    INFO(text);
    check_scores(library.scores({text, "DIALECT", "2"}), right);
  }
}

TEST_CASE("ranges, negations and indexes without text need no statistics", "[search]") {
  Library with_text("SCHEMA text TEXT tag TAG n NUMERIC");
  Library without("SCHEMA tag TAG n NUMERIC");
  const auto needs = [](Library& library, std::string_view text) {
    const Condition condition = library.parsed({text}).value().condition;
    CHECK(Scorer(condition, library.index, {}, library.pace, [](size_t) {}).is_constant());
    return needs_statistics(condition, library.index.schema);
  };
  CHECK(needs(with_text, "@tag:{x}"));
  CHECK_FALSE(needs(with_text, "@n:[1 2] -word"));
  CHECK_FALSE(needs(without, "@tag:{x} @n:[1 2]"));
  CHECK_FALSE(needs(without, "*"));
}

TEST_CASE("summed statistics give the scores of the whole index", "[search]") {
  Drawn keys;
  size_t scored = 0;
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    const std::string text = Dice(seed).query(3);
    INFO(text);
    const Scores right = keys.whole.scores({text, "DIALECT", "2"});
    REQUIRE(keys.scores_of_shards({text, "DIALECT", "2"}) == right);
    scored += std::ranges::any_of(right, [](const auto& hit) { return hit.second > 0; }) ? 1 : 0;
  }
  CHECK(scored > 200);
}

TEST_CASE("a union has the scores of those operands that find the key", "[search]") {
  Drawn keys;
  for (uint64_t seed = 1; seed <= 400; ++seed) {
    Dice dice(seed);
    const std::string a = dice.query(2);
    const std::string b = dice.query(2);
    const std::string either = fmt::format("({})|({})", a, b);
    INFO(either);
    Scores sum = keys.whole.scores({a, "DIALECT", "2"});
    for (const auto& [key, score] : keys.whole.scores({b, "DIALECT", "2"})) sum[key] += score;
    check_scores(keys.whole.scores({either, "DIALECT", "2"}), sum);
  }
}

TEST_CASE("a prefix of many terms has bounded statistics, and the same scores on any layout", "[search]") {
  Divided keys("SCHEMA text TEXT");
  for (size_t key = 0; key < 4000; ++key)
    keys.put(key, mix(key) % 2,
             {{"text", fmt::format("word{}{}", key % 3001, std::string(key % 50 == 0 ? 300 : 0, 'x'))}});
  CHECK(keys.whole.statistics({"wo*"}).size() == 2 + 1024);
  const Scores right = keys.whole.scores({"wo*"});
  CHECK(right.size() == 4000);
  CHECK(right.at("1") > 0);
  CHECK(keys.scores_of_shards({"wo*"}) == right);
}

TEST_CASE("missing and absurd statistics give finite scores", "[search]") {
  Drawn keys;
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    Dice dice(seed);
    const std::string text = dice.query(2);
    ScoreStatistics wrong{{"", 1}};
    for (const auto& [name, number] : keys.whole.statistics({text, "DIALECT", "2"}))
      if (dice.below(8) != 0) wrong[name] = std::array<uint64_t, 4>{0, 1, number, UINT64_MAX}[dice.below(4)];
    const Scores scores = keys.whole.scores({text, "DIALECT", "2"}, wrong);
    CHECK(std::ranges::all_of(scores, [](const auto& hit) { return std::isfinite(hit.second) && hit.second >= 0; }));
  }
}
