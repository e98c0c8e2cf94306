// Tests what a comparison with Redis cannot show of lists, sets and sorted sets: their stored form and their limits.
#include <cerrno>
#include <cmath>
#include <cstdlib>

#include "core/kv/commands/score.h"
#include "core/kv/replies/errors.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

TEST_CASE("scores keep their value as text and as bytes, and the bytes sort as the scores do", "[kv][sets]") {
  double previous = -HUGE_VAL;
  for (uint64_t i = 1; i < 3000; ++i) {
    const double score =
        i % 2 == 0 ? std::bit_cast<double>(mix(i)) : static_cast<double>(static_cast<int64_t>(mix(i)) >> (i % 64));
    if (std::isnan(score)) continue;
    REQUIRE(std::string(ScoreText(score, /*is_old=*/true)) == fmt::format("{:.17g}", score));
    REQUIRE(std::string(ScoreText(score)).size() <= 25);
    REQUIRE(parse_score(ScoreText(score)) == score);
    REQUIRE(decode_score(encode_score(score)) == score);
    REQUIRE((std::string(encode_score(previous)) < std::string(encode_score(score))) == (previous < score));
    previous = score;
  }
  CHECK(std::string(encode_score(-0.0)) == std::string(encode_score(0.0)));
}

TEST_CASE("scores are parsed as by strtod", "[kv][sets]") {
  const Words fragments = {"0",  "1",  "9999", "320", ".",   "-",     "+",   "e",
                           "e-", "0x", "p",    "f",   "inf", "inity", "nan", " "};
  for (uint64_t i = 0; i < 20'000; ++i) {
    std::string text;
    for (uint64_t n = 0; n <= i % 5; ++n) text += fragments[mix(5 * i + n) % fragments.size()];
    char* end = nullptr;
    errno = 0;
    const double number = std::strtod(text.c_str(), &end);
    const bool is_out_of_range = errno == ERANGE && (number == 0 || std::isinf(number));
    const auto expected = *end != '\0' || std::isnan(number) ? std::nullopt : std::optional(number);
    if (parse_loose_score(text, OutOfRange::kRound) != expected) FAIL("as a bound: " << text);
    if (parse_score(text) != (is_out_of_range || text[0] == ' ' ? std::nullopt : expected))
      FAIL("as a score: " << text);
  }
}

TEST_CASE("insertions at one place keep the order of a list and its time to live", "[kv][lists]") {
  Driver d(tiny_tuning());
  const auto [size, pivot] =
      GENERATE(std::pair(2, "0"), std::pair(200, "2"), std::pair(200, "100"), std::pair(200, "197"));
  Words list;
  for (int i = 0; i < size; ++i) d.run({"RPUSH", "l", list.emplace_back(std::to_string(i))});
  d.run({"EXPIRE", "l", "100"});
  for (uint64_t i = 0; i < 300; ++i) {
    const bool after = mix(i) % 2 == 0;
    const auto added = list.insert(std::ranges::find(list, pivot) + (after ? 1 : 0), fmt::format("new{}", i));
    REQUIRE(d.run({"LINSERT", "l", after ? "AFTER" : "BEFORE", pivot, *added}) == integer(std::ssize(list)));
    if (i % 100 == 99) d.flush();
  }
  std::string expected = fmt::format("*{}\r\n", list.size());
  for (const std::string& element : list) expected += bulk(element);
  CHECK(d.read({"LRANGE", "l", "0", "-1"}) == expected);
  CHECK(d.run({"TTL", "l"}) == integer(100));
}

TEST_CASE("a command on two keys has its effect once if one of them is only in files", "[kv][lists][sets]") {
  const std::string resident = GENERATE("a", "b");
  const std::vector<std::pair<Words, Words>> cases = {{{"RPUSH"}, {"LMOVE", "a", "b", "LEFT", "RIGHT"}},
                                                      {{"RPUSH"}, {"LMPOP", "2", "a", "b", "LEFT", "COUNT", "3"}},
                                                      {{"SADD"}, {"SMOVE", "a", "b", "a1"}},
                                                      {{"SADD"}, {"SUNIONSTORE", "a", "a", "b"}},
                                                      {{"ZADD", "1"}, {"ZRANGESTORE", "b", "a", "1", "4"}},
                                                      {{"ZADD", "1"}, {"ZDIFFSTORE", "b", "2", "a", "b"}}};
  for (const auto& [add, command] : cases) {
    const auto outcome = [&](bool evicts) {
      Driver d(tiny_tuning());
      const auto add_to = [&](const std::string& key, int nth) {
        Words words = add;
        words.insert(words.begin() + 1, key);
        words.push_back(key + std::to_string(nth));
        d.run(words);
      };
      for (int i = 0; i < 12; ++i) add_to(i < 6 ? "a" : "b", i);
      if (evicts) d.flush();
      add_to(resident, 12);
      const std::string reply = d.run(command);
      return std::pair(reply, stored_keys(d.machine()));
    };
    INFO(command[0]);
    CHECK(outcome(true) == outcome(false));
  }
}

TEST_CASE("a pop whose reply would be too long removes nothing", "[kv][lists]") {
  Driver d;
  const Words push = {"RPUSH", "l", std::string(limits::kMaxValueBytes, 'e')};
  constexpr int64_t kCount = limits::kMaxReplyBytes / limits::kMaxValueBytes;
  for (int64_t i = 0; i < kCount; ++i) d.run(push);
  CHECK(d.run({"RPOP", "l", "100"}).substr(0, 100) == error(kReplyTooLong));
  CHECK(d.run({"LLEN", "l"}) == integer(kCount));
}

TEST_CASE("a union that names one large set very often is refused", "[kv][sets]") {
  Driver d;
  for (int i = 0; i < 1000; ++i) d.run({"SADD", "s", std::to_string(i)});
  Words words = {"SUNIONSTORE", "union", "s", "s"};
  CHECK(d.run(words) == integer(1000));
  words.resize(10'000, "s");
  CHECK(d.run(words).starts_with("-ERR large keys are repeated"));
}

TEST_CASE("a command that meets a limit of a list or set changes nothing", "[kv][lists][sets]") {
  Driver d;
  const auto run = [&](const Words& words) {
    std::string payload = d.batch().add(words).finish();
    set_limits(payload, {.collection_kib = 1});
    return d.apply(payload).replies.at(0);
  };
  const std::string filler(1100, 'f'), long_name(limits::kMaxKeyBytes + 1, 'n');
  CHECK(run({"SADD", "unsorted", filler, "g"}) == integer(2));
  CHECK(run({"SORT", "unsorted", "ALPHA", "STORE", "sorted"}).starts_with("-OOM the list has"));
  for (const Words& words : std::vector<Words>{{"RPUSH", "l", "a", filler},
                                               {"SADD", "s", "a", filler},
                                               {"ZADD", "z", "1", "a", "2", filler},
                                               {"RPUSH", "l2", "b", "c"},
                                               {"SADD", "s2", "b", "c"}})
    REQUIRE(run(words) == integer(2));
  const Words before = stored_keys(d.machine());
  for (const Words& words : std::vector<Words>{{"LPUSH", "l", "b"},
                                               {"LINSERT", "l", "AFTER", "a", "b"},
                                               {"LSET", "l", "0", "longer"},
                                               {"RPOPLPUSH", "l2", "l"},
                                               {"SADD", "s", "b"},
                                               {"SMOVE", "s2", "s", "b"},
                                               {"SUNIONSTORE", "s2", "s"},
                                               {"ZADD", "z", "5", "a", "5", "b"}})
    CHECK(run(words).starts_with("-OOM "));
  CHECK(run({"SADD", "new", "a", long_name}).contains("maximum allowed size"));
  CHECK(run({"ZADD", "new", "1", "a", "1", long_name}).contains("maximum allowed size"));
  CHECK(stored_keys(d.machine()) == before);

  for (int i = 0; i < 200; ++i) d.run({"SADD", "short", std::to_string(i)});
  CHECK(run({"SUNIONSTORE", "new", "short"}).starts_with("-OOM "));  // members take more than their bytes

  CHECK(run({"RPOPLPUSH", "l", "l"}) == bulk(filler));
  CHECK(run({"SADD", "s", "a"}) == integer(0));
  CHECK(run({"ZADD", "z", "CH", "5", "a"}) == integer(1));
}

TEST_CASE("the arguments of ranges and pops bound their replies, so that pipelines of them form batches",
          "[kv][lists][sets]") {
  const auto max_elements = [](const Words& words) {
    return store_commands().find(words[0])->traits.max_values(views(words));
  };
  CHECK(max_elements({"RPOP", "l"}) == 1);
  CHECK(max_elements({"LRANGE", "l", "-3", "-1"}) == 3);
  CHECK(max_elements({"LRANGE", "l", "0", "-1"}) == SIZE_MAX);
  CHECK(max_elements({"ZRANGE", "z", "10", "19", "WITHSCORES"}) == 10);
  CHECK(max_elements({"ZRANGE", "z", "10", "19", "BYSCORE"}) == SIZE_MAX);
  CHECK(max_elements({"ZRANGEBYSCORE", "z", "10", "19", "LIMIT", "7", "2"}) == 2);
}
