// Tests the times to live of hash fields, in each form that a hash can have.
#include "core/kv/commands/dump/payload.h"
#include "core/protocol/reply_reader.h"
#include "tests/test.h"
#include "tests/unit/forms.h"
#include "tests/unit/kv/payloads.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// Each test that makes a Timed runs once for each form.
struct Timed {
  const bool is_large = GENERATE(false, true);
  const bool is_in_files = GENERATE(false, true);
  Driver d{Tuning{.cache_bytes = 1, .packed_fields = is_large ? size_t{0} : 1000, .swept_keys = 1}};

  Timed() { d.cluster_version = kVersionWithPages; }

  std::string operator()(const Words& words) {
    UNSCOPED_INFO("large: " << is_large << ", in files: " << is_in_files);
    if (is_in_files) d.flush();
    const std::string reply = d.read(words);
    return reply == "not a read" ? d.run(words) : reply;
  }
  // Lets time pass, and applies one entry, which removes only one expired key or field.
  void pass(int64_t ms) {
    d.now += ms;
    d.apply(d.batch().finish());
  }
};

std::string integers(std::initializer_list<int64_t> numbers) {
  std::string reply = fmt::format("*{}\r\n", numbers.size());
  for (const int64_t number : numbers) reply += integer(number);
  return reply;
}

Words setting_fields(int count, int64_t ms) {
  Words words{"HSETEX", "h", "PX", std::to_string(ms), "FIELDS", std::to_string(count)};
  for (int i = 0; i < count; ++i) words.insert(words.end(), {fmt::format("f{}", i), "v"});
  return words;
}

}  // namespace

TEST_CASE("a field keeps its deadline through HINCRBY and KEEPTTL, and loses it by HSET and HPERSIST") {
  Timed run;
  run({"HSET", "h", "a", "1", "b", "2", "c", "3", "d", "4"});
  CHECK(run({"HPEXPIRE", "h", "500", "FIELDS", "5", "a", "b", "c", "d", "x"}) == integers({1, 1, 1, 1, -2}));
  run({"HINCRBY", "h", "a", "1"});
  run({"HSETEX", "h", "KEEPTTL", "FIELDS", "1", "b", "5"});
  run({"HSET", "h", "c", "6"});
  CHECK(run({"HPERSIST", "h", "FIELDS", "2", "c", "d"}) == integers({-1, 1}));
  CHECK(run({"HPTTL", "h", "FIELDS", "5", "a", "b", "c", "d", "x"}) == integers({500, 500, -1, -1, -2}));
  CHECK(run({"HPEXPIRETIME", "h", "FIELDS", "1", "a"}) == integers({run.d.now + 500}));
  CHECK(run({"TTL", "h"}) == integer(-1));
  CHECK(run({"HEXPIRE", "h", "0", "FIELDS", "1", "a"}) == integers({2}));
  CHECK(run({"HLEN", "h"}) == integer(3));
  CHECK(verify(run.d.machine()));
}

TEST_CASE("no command sees an expired field that is not removed yet") {
  Timed run;
  run(setting_fields(40, 10));
  run({"HSET", "h", "stays", "v"});
  run.pass(10);
  REQUIRE(run.d.sweep_pending());
  CHECK(run({"HLEN", "h"}) == integer(1));
  CHECK(run({"HKEYS", "h"}) == "*1\r\n" + bulk("stays"));
  CHECK(run({"HRANDFIELD", "h"}) == bulk("stays"));
  CHECK(run({"HRANDFIELD", "h", "-2"}) == "*2\r\n" + bulk("stays") + bulk("stays"));
  CHECK(run({"HGET", "h", "f9"}) == kNull);
  CHECK(run({"DBSIZE"}) == integer(1));
  CHECK(run({"HDEL", "h", "f9"}) == integer(0));
  CHECK(run({"HSET", "h", "f8", "new"}) == integer(1));
  CHECK(run({"HINCRBY", "h", "f7", "2"}) == integer(2));
  CHECK(run({"COPY", "h", "copy"}) == integer(1));
  CHECK(run({"HLEN", "copy"}) == integer(3));
  while (run.d.sweep_pending()) run.pass(0);
  CHECK(run({"HLEN", "h"}) == integer(3));
  CHECK(run.d.machine().table().totals().timed == 0);
  CHECK(verify(run.d.machine()));
}

TEST_CASE("a hash ends with its last field, also before it is removed") {
  Timed run;
  for (const char* key : {"a", "b", "c"}) run({"PSETEX", key, "5", "v"});
  run(setting_fields(3, 10));
  run.pass(10);
  REQUIRE(run.d.machine().table().totals().timed == 1);
  CHECK(run({"EXISTS", "h"}) == integer(0));
  CHECK(run({"DBSIZE"}) == integer(0));
  CHECK(run({"KEYS", "*"}) == "*0\r\n");
  CHECK(run({"RPUSH", "h", "x"}) == integer(1));
  CHECK(verify(run.d.machine()));
}

TEST_CASE("a read waits for log time only if a field that it shows is due") {
  Timed run;
  run({"HSET", "h", "stays", "v"});
  run(setting_fields(1, 10));
  const auto is_due = [&](const Words& words) { return !run.d.read(words, run.d.now + 10).empty() && run.d.due; };
  CHECK(is_due({"HGET", "h", "f0"}));
  CHECK(is_due({"HLEN", "h"}));
  CHECK(is_due({"HGETALL", "h"}));
  CHECK_FALSE(is_due({"HGET", "h", "stays"}));
  CHECK_FALSE(is_due({"EXISTS", "h"}));
}

TEST_CASE("the first deadline of a huge hash in files loads only a few pages") {
  Driver d;
  d.cluster_version = kVersionWithPages;
  for (int begin = 0; begin < 50'000; begin += 100) {
    Words words{"HSET", "h"};
    for (int i = begin; i < begin + 100; ++i) words.insert(words.end(), {fmt::format("f{}", i), "value"});
    d.run(words);
  }
  d.replace(load(checkpoint_of(d.machine())).value());
  const uint64_t before = d.engine().counts.loaded_pages;
  CHECK(d.run({"HEXPIRE", "h", "9", "FIELDS", "1", "f77"}) == integers({1}));
  CHECK(d.engine().counts.loaded_pages - before <= 8);
  CHECK(d.engine().counts.loaded_pages > before);
}

TEST_CASE("deadlines of fields pass through DUMP, and come from the payloads of Redis 7.4") {
  Timed run;
  run.d.wall_ahead = 5000;
  run({"HSET", "h", "stays", "v"});
  run(setting_fields(1, 700));
  const std::string payload = protocol::parse_reply(run({"DUMP", "h"})).value().text;
  CHECK(run({"RESTORE", "copy", "0", payload}) == kOk);
  CHECK(run({"HPTTL", "copy", "FIELDS", "2", "f0", "stays"}) == integers({700, -1}));

  std::string body = from_hex("18");
  Writer(body).i64(run.d.now + run.d.wall_ahead - 9);
  body += from_hex("03 01 0161 0178 00 0162 0178 14 0163 0178");  // a has expired, b stays, c has 10 ms
  CHECK(run({"RESTORE", "theirs", "0", dump::with_footer(body, 12)}) == kOk);
  CHECK(run({"HPTTL", "theirs", "FIELDS", "3", "a", "b", "c"}) == integers({-2, -1, 10}));
}

TEST_CASE("a replica with its pages in files removes the same fields in each entry as one with all in memory") {
  Tuning small = tiny_tuning();
  small.swept_keys = 3;
  small.tree_node_items = 4;
  Driver cold{small};
  small.cache_bytes = SIZE_MAX;
  small.tree_node_items = 16;
  Driver warm{small};
  cold.cluster_version = warm.cluster_version = kVersionWithPages;
  SplitMix random{GENERATE(range(uint64_t{1}, 1 + quick_or_full(1, 3)))};
  for (int step = 0; step < 1500; ++step) {
    const std::string key = fmt::format("h{}", random.below(3));
    const auto field = [&] { return fmt::format("f{}", random.below(60)); };
    const std::string ms = std::to_string(100 - warm.now % 100 + 100 * random.below(3));
    const Words commands[] = {{"HSETEX", key, "PX", ms, "FIELDS", "3", field(), "a", field(), "b", field(), "c"},
                              {"HPEXPIRE", key, ms, "FIELDS", "4", field(), field(), field(), field()},
                              {"HSET", key, field(), "d"},
                              {"HPERSIST", key, "FIELDS", "1", field()},
                              {"HDEL", key, field(), field()},
                              {"HLEN", key}};
    const Words& command = commands[random.below(std::size(commands))];
    cold.now = warm.now += static_cast<int64_t>(random.below(3));
    if (random.below(8) == 0) cold.flush();
    if (random.below(64) == 0) cold.compact_fully();
    if (random.below(256) == 0)
      cold.replace(load(checkpoint_of(cold.machine()), cold.engine().Cache::tuning()).value());
    REQUIRE(cold.run(command) == warm.run(command));
    REQUIRE(cold.machine().digest() == warm.machine().digest());
  }
  CHECK(warm.machine().expired().fields > 100);
  CHECK(verify(cold.machine()));
}

TEST_CASE("an entry of the earlier cluster version keeps the deadlines of a hash that it enlarges or copies") {
  Timed run;
  run({"HSETEX", "h", "PX", "5000", "FIELDS", "1", "a", "1"});
  run.d.cluster_version = kLeastVersionInBatch;
  for (int i = 0; i < 200; ++i) run.d.run({"HSET", "h", fmt::format("f{}", i), "v"});
  run({"COPY", "h", "{h}copy"});
  for (const char* key : {"h", "{h}copy"}) CHECK(run({"HPTTL", key, "FIELDS", "2", "a", "f0"}) == integers({5000, -1}));
}
