#include "sim/store/plan/options.h"

#include <set>

#include "sim/store/run.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;

namespace {

std::string error_of(std::string_view name, std::string_view text) {
  KvOptions options;
  auto set = options.set(name, text);
  return set ? "" : set.error().message;
}

OptionRange range_of(std::string_view name, std::string_view text) {
  KvOptions options;
  REQUIRE(options.set(name, text).has_value());
  return options.range(name);
}

}  // namespace

TEST_CASE("a value is written in the option's unit, in another of its kind, or by name", "[scenarios]") {
  auto value = [](std::string_view name, std::string_view text) {
    const OptionRange range = range_of(name, text);
    CHECK(range.from == range.to);
    return range.from;
  };
  CHECK(value("heartbeat", "100") == 100);
  CHECK(value("heartbeat", "100 ms") == 100);
  CHECK(value("heartbeat", " 2s ") == 2000);
  CHECK(value("heartbeat", "5000 us") == 5);
  CHECK(value("duration", "2 h") == 7'200'000);
  CHECK(value("duration", "2m") == 120'000);
  CHECK(value("duration", "2 min") == 120'000);
  CHECK(value("segment", "1 MiB") == 1024);
  CHECK(value("split", "5 %") == 50'000);
  CHECK(value("regime", "unrestricted") == 1);
  CHECK(value("heal", "0") == 0);
}

TEST_CASE("two values with dots between them are a range, from which each seed draws", "[scenarios]") {
  const OptionRange range = range_of("sync_latency", "100 us..2 ms");
  CHECK(range.from == 100);
  CHECK(range.to == 2000);
  KvOptions options;
  REQUIRE(options.set("clients", "5..7").has_value());
  CHECK_FALSE(options.given(KvOption::clients));
  std::set<int64_t> drawn;
  for (uint64_t seed = 1; seed <= 100; ++seed) drawn.insert((*options.expand(Fate(seed)))[KvOption::clients]);
  CHECK(drawn == std::set<int64_t>{5, 6, 7});
}

TEST_CASE("a wrong value is answered with what is allowed", "[scenarios]") {
  CHECK(error_of("heartbeat", "100 KiB") ==
        "heartbeat = '100 KiB' is not valid: write a whole number from 5 to 10000, in ms or with a unit (us, s, "
        "m, min, h)");
  CHECK(error_of("heartbeat", "1500 us").find("heartbeat = '1500 us' is not valid") == 0);
  CHECK(error_of("heartbeat", "").find("is not valid") != std::string::npos);
  CHECK(error_of("heartbeat", "5..") != "");
  CHECK(error_of("nodes", "3 ms") == "nodes = '3 ms' is not valid: write a whole number from 1 to 9");
  CHECK(error_of("nodes", "10") == "nodes = 10 is out of bounds: it is a whole number from 1 to 9");
  CHECK(error_of("nodes", "5..3") == "nodes = 5..3: the range is empty");
  CHECK(error_of("nodes", "99999999999999999999") != "");
  CHECK(error_of("duration", "9223372036854775807 h") != "");
  CHECK(error_of("regime", "kind") == "regime = 'kind' is not valid: write recoverable or unrestricted");
  CHECK(error_of("kilsl", "1") == "unknown option 'kilsl'; the nearest is 'kills'");
  CHECK(error_of("zzz", "1").find("unknown option 'zzz'; the options are: nodes, ") == 0);
}

TEST_CASE("what is drawn gives way to what is given, and what was given twice over is refused", "[scenarios]") {
  KvOptions options;
  REQUIRE(options.set("heartbeat", "900").has_value());
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    auto expanded = options.expand(Fate(seed));
    REQUIRE(expanded.has_value());
    CHECK((*expanded)[KvOption::heartbeat] == 900);
    CHECK((*expanded)[KvOption::election_timeout] >= 1800);
  }
  REQUIRE(options.set("election_timeout", "1000").has_value());
  CHECK(options.expand(Fate(1)).error().message ==
        "heartbeat = 900 ms must be at most half of election_timeout = 1000 ms");
}

TEST_CASE("a regime does not allow more damage than leaves a majority whole", "[scenarios]") {
  KvOptions options;
  REQUIRE(options.set("nodes", "1").has_value());
  REQUIRE(options.set("rots", "2").has_value());
  CHECK(options.expand(Fate(1)).error().message ==
        "nodes = 1 leaves no replica that rots = 2 may damage: use nodes = 3 or more, or regime = unrestricted");
  REQUIRE(options.set("regime", "unrestricted").has_value());
  CHECK(options.expand(Fate(1)).has_value());
}

TEST_CASE("each option is drawn by its own name: what is given about one changes no other", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    const Options all = *KvOptions().expand(Fate(seed));
    KvOptions some;
    REQUIRE(some.set("kills", "999").has_value());
    const Options with_kills = *some.expand(Fate(seed));
    for (size_t i = 0; i < all.table().size(); ++i)
      if (all.table()[i].name != "kills") CHECK(all.at(i) == with_kills.at(i));
  }
}

TEST_CASE("the text of expanded options reads back as the same options", "[scenarios]") {
  const Options options = *KvOptions().expand(Fate(7));
  const std::string text = options.text();
  KvOptions read;
  for (size_t at = 0; at < text.size();) {
    const size_t end = std::min(text.find(' ', at), text.size());
    const size_t equals = text.find('=', at);
    REQUIRE(read.set(text.substr(at, equals - at), text.substr(equals + 1, end - equals - 1)).has_value());
    at = end + 1;
  }
  CHECK(read.text() == text);
}

TEST_CASE("a link carries the largest value within the client's timeout", "[scenarios]") {
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    KvOptions options;
    REQUIRE(options.set("value_bytes", "4000").has_value());
    REQUIRE(options.set("large_values", "1 %").has_value());
    const Options expanded = *options.expand(Fate(seed));
    const int64_t bandwidth = expanded[WorldOption::bandwidth];
    CHECK((bandwidth == 0 || bandwidth * 1024 * expanded[KvOption::client_timeout] / 1000 > 4000 * 100 * 4));
  }
  KvOptions given;
  REQUIRE(given.set("bandwidth", "1").has_value());
  CHECK((*given.expand(Fate(1)))[WorldOption::bandwidth] == 1);
}

TEST_CASE("timeouts that are drawn leave time for the slowest disk", "[scenarios]") {
  KvOptions options;
  REQUIRE(options.set("sync_latency", "20 ms").has_value());
  REQUIRE(options.set("sync_spread", "9").has_value());
  const Options expanded = *options.expand(Fate(1));
  CHECK(expanded[KvOption::request_timeout] >= 1400);
  CHECK(expanded[KvOption::election_timeout] >= 1400);
  CHECK(expanded[KvOption::client_timeout] >= 1400);
  REQUIRE(options.set("election_timeout", "300 ms").has_value());
  CHECK((*options.expand(Fate(1)))[KvOption::election_timeout] == 300);
}

TEST_CASE("nodes of a cluster above link_all_up_to connect only to those that they need", "[scenarios]") {
  auto hash_with = [](const char* link_all_up_to) {
    Recipe recipe = kv_recipe(1);
    for (auto [name, value] : {std::pair("link_all_up_to", link_all_up_to),
                               {"nodes", "9"},
                               {"joins", "0"},
                               {"replacements", "0"},
                               {"wipes", "0"},
                               {"copies", "3"},
                               {"shards", "1"},
                               {"duration", "2 s"},
                               {"operations", "100"}})
      REQUIRE(recipe.options.set(name, value).has_value());
    const auto result = run_kv(recipe, {});
    REQUIRE(result.has_value());
    return result->trace_hash;
  };
  CHECK(hash_with("16") == hash_with("9"));
  CHECK(hash_with("16") != hash_with("8"));
}

TEST_CASE("sizes spread over orders of magnitude, and a limit is small in some seeds and real in the others",
          "[scenarios]") {
  std::multiset<size_t> digits_of_keys;
  int small_queues = 0;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    const Options options = *KvOptions().expand(Fate(seed));
    digits_of_keys.insert(std::to_string(options[KvOption::keys]).size());
    if (options["peer_queue_bytes"] <= 65536)
      ++small_queues;
    else
      CHECK(options["peer_queue_bytes"] == 32 << 20);
  }
  for (size_t digits = 1; digits <= 4; ++digits) CHECK(digits_of_keys.count(digits) >= 15);
  CHECK(small_queues > 30);
  CHECK(small_queues < 90);
}
