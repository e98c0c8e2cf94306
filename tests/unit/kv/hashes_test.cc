// Tests the commands on hashes in each form that a hash can have, and what large hashes cost in files.
#include <set>

#include "core/kv/commands/rows.h"
#include "core/kv/replies/errors.h"
#include "core/protocol/reply_reader.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// Runs commands on a store whose hashes have one form. Each test that makes a Hashes runs once for each form.
struct Hashes {
  const bool is_large = GENERATE(false, true);
  const bool is_in_files = GENERATE(false, true);
  Driver d{Tuning{.cache_bytes = 1, .packed_fields = is_large ? size_t{0} : 1000}};

  std::string operator()(const Words& words) {
    UNSCOPED_INFO("large: " << is_large << ", in files: " << is_in_files);
    if (is_in_files) d.flush();
    const std::string reply = d.read(words);
    return reply == "not a read" ? d.run(words) : reply;
  }
};

Words texts(const protocol::Reply& list) {
  Words texts;
  for (const protocol::Reply& element : list.elements) texts.push_back(element.text);
  return texts;
}

Words texts(const std::string& reply) { return texts(protocol::parse_reply(reply).value()); }

std::map<std::string, std::string> pairs(const Words& flat) {
  std::map<std::string, std::string> map;
  for (size_t i = 0; i < flat.size(); i += 2) map.emplace(flat[i], flat.at(i + 1));
  return map;
}

void add_fields(Driver& d, const std::string& key, int count) {
  for (int begin = 0; begin < count; begin += 1000) {
    Words words = {"HSET", key};
    for (int i = begin; i < std::min(count, begin + 1000); ++i) {
      words.push_back("f" + std::to_string(i));
      words.push_back(std::to_string(mix(i)));
    }
    d.run(words);
  }
}

}  // namespace

TEST_CASE("HSET, HMSET, HSETNX and HDEL change fields, and a hash ends with its last field") {
  Hashes run;
  CHECK(run({"HSET", "h", "a", "0", "b", "22", "a", "1"}) == integer(2));
  CHECK(run.d.machine().table().residency.peek("h")->kind == (run.is_large ? Kind::kLargeHash : Kind::kPackedHash));
  CHECK(run({"HMSET", "h", "b", "333", "", ""}) == kOk);
  CHECK(run({"HSETNX", "h", "a", "no"}) == integer(0));
  CHECK(run({"HSETNX", "h", "c", "yes"}) == integer(1));
  CHECK(run({"HSET", "h", "a", "1", "b"}) == error("ERR wrong number of arguments for 'hset' command"));
  CHECK(run({"HMSET", "h", "a", "1", "b"}) == error("ERR wrong number of arguments for 'hmset' command"));
  CHECK(run({"TYPE", "h"}) == "+hash\r\n");
  CHECK(run({"HLEN", "h"}) == integer(4));
  CHECK(run({"HGET", "h", "a"}) == bulk("1"));
  CHECK(run({"HGET", "h", "x"}) == kNull);
  CHECK(run({"HMGET", "h", "", "x", "c"}) == "*3\r\n" + bulk("") + kNull + bulk("yes"));
  CHECK(run({"HEXISTS", "h", ""}) == integer(1));
  CHECK(run({"HEXISTS", "h", "x"}) == integer(0));
  CHECK(run({"HSTRLEN", "h", "b"}) == integer(3));
  CHECK(run({"HSTRLEN", "h", "x"}) == integer(0));
  CHECK(run({"HDEL", "h", "a", "a", "x", ""}) == integer(2));
  CHECK(run({"HDEL", "h", "b", "c", "x"}) == integer(2));
  CHECK(run({"EXISTS", "h"}) == integer(0));
  CHECK((run.d.machine().table().totals() == Totals()));
  CHECK(verify(run.d.machine()));
}

TEST_CASE("a missing key reads as an empty hash") {
  Driver d;
  CHECK(d.read({"HGET", "h", "a"}) == kNull);
  CHECK(d.read({"HMGET", "h", "a"}) == "*1\r\n" + kNull);
  CHECK(d.read({"HLEN", "h"}) == integer(0));
  CHECK(d.read({"HGETALL", "h"}) == "%0\r\n");
  CHECK(d.read({"HKEYS", "h"}) == "*0\r\n");
  CHECK(d.read({"HVALS", "h"}) == "*0\r\n");
  CHECK(d.read({"HRANDFIELD", "h"}) == kNull);
  CHECK(d.read({"HRANDFIELD", "h", "-3"}) == "*0\r\n");
  CHECK(d.read({"HSCAN", "h", "0"}) == "*2\r\n" + bulk("0") + "*0\r\n");
  CHECK(d.run({"HDEL", "h", "a"}) == integer(0));
  CHECK(d.read({"DBSIZE"}) == integer(0));
}

TEST_CASE("HGETALL, HKEYS and HVALS list the fields in one order, which for a packed hash is that of insertion") {
  Hashes run;
  run({"HSET", "h", "z", "1", "a", "2", "m", "3", "z", "4"});
  const std::string reply = run({"HGETALL", "h"});
  CHECK(reply.starts_with("%3\r\n"));
  const Words all = texts(reply);
  CHECK(pairs(all) == pairs({"z", "4", "a", "2", "m", "3"}));
  CHECK(texts(run({"HKEYS", "h"})) == Words{all[0], all[2], all[4]});
  CHECK(texts(run({"HVALS", "h"})) == Words{all[1], all[3], all[5]});
  if (!run.is_large) CHECK(all == Words{"z", "4", "a", "2", "m", "3"});
}

TEST_CASE("HINCRBY and HINCRBYFLOAT add to a field, and change nothing after an error") {
  Hashes run;
  CHECK(run({"HINCRBY", "h", "n", "x"}) == error(kNotAnInteger));
  CHECK(run({"HINCRBYFLOAT", "h", "n", "x"}) == error(kNotAFloat));
  CHECK(run({"HINCRBYFLOAT", "h", "n", "inf"}) == error("ERR value is NaN or Infinity"));
  CHECK(run({"EXISTS", "h"}) == integer(0));
  CHECK(run({"HINCRBY", "h", "n", "5"}) == integer(5));
  CHECK(run({"HINCRBY", "h", "n", "-2"}) == integer(3));
  CHECK(run({"HINCRBY", "h", "n", "9223372036854775807"}) == error(kOverflow));
  CHECK(run({"HINCRBYFLOAT", "h", "n", "0.5"}) == bulk("3.5"));
  CHECK(run({"HINCRBY", "h", "n", "1"}) == error("ERR hash value is not an integer"));
  CHECK(run({"HGET", "h", "n"}) == bulk("3.5"));
  run({"HSET", "h", "text", "x"});
  CHECK(run({"HINCRBYFLOAT", "h", "text", "1"}) == error("ERR hash value is not a float"));
}

TEST_CASE("HRANDFIELD reaches every field, and repeats fields only for a negative count") {
  Hashes run;
  run({"HSET", "h", "a", "1", "b", "2", "c", "3", "d", "4"});
  std::set<std::string> seen;
  for (run.d.pick = 0; run.d.pick < 50; ++run.d.pick) {
    seen.insert(run({"HRANDFIELD", "h"}));
    const Words three = texts(run({"HRANDFIELD", "h", "3"}));
    CHECK(std::set(three.begin(), three.end()).size() == 3);
  }
  CHECK(seen == std::set{bulk("a"), bulk("b"), bulk("c"), bulk("d")});
  CHECK(texts(run({"HRANDFIELD", "h", "9"})).size() == 4);
  CHECK(texts(run({"HRANDFIELD", "h", "-9"})).size() == 9);
  CHECK(run({"HRANDFIELD", "h", "0"}) == "*0\r\n");
  CHECK(run({"HRANDFIELD", "h", "4", "WITHVALUES"}) == "&" + run({"HGETALL", "h"}).substr(1));
  CHECK(run({"HRANDFIELD", "h", "1", "VALUES"}) == error(kSyntaxError));
  CHECK(run({"HRANDFIELD", "h", "x"}) == error(kNotAnInteger));
  CHECK(run({"HRANDFIELD", "h", "-9223372036854775807"}) == error(kReplyTooLong));
}

TEST_CASE("HSCAN returns once each field that stays, while others come and go") {
  Hashes run;
  add_fields(run.d, "h", 32);
  Words found;
  int pages = 0;
  for (std::string cursor = "0"; pages == 0 || cursor != "0"; ++pages) {
    const protocol::Reply page =
        protocol::parse_reply(run({"HSCAN", "h", cursor, "MATCH", "f*", "COUNT", "2"})).value();
    cursor = page.elements.at(0).text;
    for (const std::string& text : texts(page.elements.at(1))) found.push_back(text);
    run({"HSET", "h", "new" + std::to_string(pages), "v"});
    run({"HDEL", "h", "new" + std::to_string(pages - 2)});
  }
  CHECK(found.size() == 64);
  CHECK(pairs(found).size() == 32);
  CHECK(pairs(found).at("f7") == std::to_string(mix(7)));
  CHECK((run.is_large ? pages >= 15 : pages == 1));
  CHECK(run({"HSCAN", "h", "x"}) == error("ERR invalid cursor"));
  CHECK(run({"HSCAN", "h", "0", "TYPE", "string"}) == error(kSyntaxError));
}

TEST_CASE("every command on hashes refuses a string") {
  Driver d;
  d.run({"SET", "s", "1"});
  for (const CommandSpec& spec : hash_commands()) {
    Words words = {std::string(spec.name), "s"};
    if (spec.name == "hgetdel") words.emplace_back("FIELDS");
    words.resize(static_cast<size_t>(std::abs(spec.arity)), "1");
    INFO(spec.name);
    CHECK(d.run(words) == error(kWrongType));
  }
  CHECK(d.read({"GET", "s"}) == bulk("1"));
}

TEST_CASE("every command on strings refuses a hash, unless it ignores or replaces the key as in Redis") {
  Hashes run;
  const std::map<std::string_view, std::string> others = {
      {"mget", "*1\r\n" + kNull}, {"msetnx", integer(0)}, {"setnx", integer(0)}, {"mset", kOk},
      {"msetex", integer(1)},     {"set", kOk},           {"setex", kOk},        {"psetex", kOk},
      {"mneme.setnum", kOk}};
  for (const CommandSpec& spec : string_commands()) {
    run({"DEL", "h"});
    run({"HSET", "h", "a", "1"});
    Words words = {std::string(spec.name), "h"};
    if (spec.name == "msetex") words.insert(words.begin() + 1, "1");
    words.resize(static_cast<size_t>(std::abs(spec.arity)), "1");
    INFO(spec.name);
    const std::string reply = run(words);
    CHECK(reply == (others.contains(spec.name) ? others.at(spec.name) : error(kWrongType)));
    CHECK(run({"HGET", "h", "a"}) == (reply == kOk || reply == integer(1) ? error(kWrongType) : bulk("1")));
  }
  run({"HSET", "other", "a", "1"});
  CHECK(run({"SET", "other", "v", "GET"}) == error(kWrongType));
  CHECK(run({"RANGE", "other", ""}) == "*0\r\n");
  CHECK(verify(run.d.machine()));
}

TEST_CASE("a hash keeps its fields and expiry through COPY and RENAME, and no field outlives the key") {
  Hashes run;
  run({"HSET", "h", "a", "1", "b", "2"});
  run({"PEXPIRE", "h", "100"});
  run({"HSET", "h", "c", "3"});
  CHECK(run({"COPY", "h", "copy"}) == integer(1));
  CHECK(run({"RENAME", "h", "{h}same slot"}) == kOk);
  CHECK(run({"RENAME", "{h}same slot", "other slot"}) == kOk);
  CHECK(run({"HDEL", "copy", "a"}) == integer(1));
  CHECK(pairs(texts(run({"HGETALL", "other slot"}))) == pairs({"a", "1", "b", "2", "c", "3"}));
  for (const char* key : {"copy", "other slot"}) CHECK(run({"PTTL", key}) == integer(100));

  run.d.now += 100;
  for (const char* key : {"h", "copy", "other slot"}) {
    CHECK(run({"HSET", key, "b", "new"}) == integer(1));
    CHECK(texts(run({"HGETALL", key})) == Words{"b", "new"});
    CHECK(run({"PTTL", key}) == integer(-1));
  }
  CHECK(verify(run.d.machine()));
}

TEST_CASE("a transaction can use a large hash that it has renamed while the fields were only in files") {
  Driver d(tiny_tuning());
  d.run({"HSET", "{h}1", "a", "1", "b", "2", "c", "3", "d", "4"});
  d.flush();
  const std::string entry =
      d.batch().transaction({{"RENAME", "{h}1", "{h}2"}, {"RENAME", "{h}2", "{h}3"}, {"HGET", "{h}3", "b"}}).finish();
  StateMachine& machine = d.machine();
  Collected sink;
  for (int attempt = 0; attempt < 10 && sink.replies.empty(); ++attempt) {
    REQUIRE(machine.apply(machine.applied().next(), entry, sink));
    if (machine.waiting()) run_jobs(*machine.waiting(), machine);
  }
  REQUIRE(sink.replies.size() == 3);
  CHECK(sink.replies[2] == bulk("2"));
}

TEST_CASE("a hash becomes large when it has too many fields or bytes") {
  Driver d;
  const auto kind = [&](const char* key) { return d.machine().table().residency.peek(key)->kind; };
  for (size_t i = 0; i < Tuning().packed_fields; ++i) d.run({"HSET", "many", std::to_string(i), "v"});
  CHECK(kind("many") == Kind::kPackedHash);
  d.run({"HSET", "many", "one more", "v"});
  CHECK(kind("many") == Kind::kLargeHash);
  CHECK(d.read({"HLEN", "many"}) == integer(static_cast<int64_t>(Tuning().packed_fields) + 1));
  d.run({"HSET", "long", "f", std::string(limits::kMaxPackedBytes, 'v')});
  CHECK(kind("long") == Kind::kLargeHash);
}

TEST_CASE("ten changed fields of 100,000 flush less than two kilobytes, and compaction drops a deleted hash") {
  Driver d({.cache_bytes = 1});
  d.run({"SET", "stays", "v"});
  add_fields(d, "h", 100'000);
  d.flush();
  const storage::FileStore::Counts& counts = d.engine().store.counts();
  REQUIRE(counts.bytes > limits::kMiB);

  const auto flushed_bytes = [&] {
    const uint64_t before = counts.written_bytes;
    d.flush();
    return counts.written_bytes - before;
  };
  for (int i = 0; i < 10; ++i) CHECK(d.run({"HSET", "h", "f" + std::to_string(i * 9999), "new"}) == integer(0));
  CHECK(flushed_bytes() < 2 * limits::kKiB);
  CHECK(d.read({"HMGET", "h", "f9999", "f1"}) == "*2\r\n" + bulk("new") + bulk(std::to_string(mix(1))));

  d.flush();
  const uint64_t reads = counts.reads;
  CHECK(d.run({"DEL", "h"}) == integer(1));
  CHECK(counts.reads - reads < 10);  // no field is read
  CHECK(flushed_bytes() < limits::kKiB);
  d.compact_fully();
  CHECK(counts.bytes < limits::kKiB);
  CHECK(Driver(load(checkpoint_of(d.machine())).value()).read({"KEYS", "*"}) == "*1\r\n" + bulk("stays"));
}

TEST_CASE("HRANDFIELD finds fields in all blocks of a large hash, also after it has changed") {
  Driver d;
  for (const int fields : {1000, 2000}) {
    add_fields(d, "h", fields);
    const Words drawn = texts(d.read({"HRANDFIELD", "h", "-40000"}));
    const Words all = texts(d.read({"HKEYS", "h"}));
    CHECK(std::set(drawn.begin(), drawn.end()) == std::set(all.begin(), all.end()));
  }
}

TEST_CASE("a command with too long a field name changes nothing") {
  Hashes run;
  const std::string longest(limits::kMaxKeyBytes, 'n');
  for (const char* command : {"HSET", "HMSET", "HSETNX", "HINCRBY", "HINCRBYFLOAT"})
    CHECK(run({command, "h", longest + "n", "1"}).ends_with("of 65535 bytes\r\n"));
  CHECK(run({"HSET", "h", "a", "1", longest + "n", "1"}).starts_with("-ERR field name"));
  CHECK(run({"EXISTS", "h"}) == integer(0));
  CHECK(run({"HSET", "h", longest, "1"}) == integer(1));
  CHECK(run({"HGET", "h", longest}) == bulk("1"));
}

TEST_CASE("a hash at the limit of its entry cannot grow, but can change and shrink") {
  Hashes hashes;
  auto run = [&](const Words& words) {
    if (hashes.is_in_files) hashes.d.flush();
    std::string payload = hashes.d.batch().add(words).finish();
    set_limits(payload, {.collection_kib = 1});
    return hashes.d.apply(payload).replies.at(0);
  };
  CHECK(run({"HSET", "h", "long", std::string(1100, 'v'), "n", "10"}) == integer(2));
  for (const char* command : {"HSET", "HMSET", "HSETNX", "HINCRBY", "HINCRBYFLOAT"})
    CHECK(run({command, "h", "new", "1"}).ends_with("must fit into 1024 bytes, a quarter of maxmemory\r\n"));
  CHECK(run({"HSET", "h", "n", "11", "long", std::string(1101, 'v')}).starts_with("-OOM "));
  CHECK(run({"HINCRBY", "h", "n", "5"}) == integer(15));
  CHECK(run({"HSET", "h", "long", "short"}) == integer(0));
  CHECK(run({"HSET", "h", "new", "1"}) == integer(1));
}

TEST_CASE("a large hash with unflushed changes does not stay in memory") {
  Driver d(Tuning{.cache_bytes = 1});
  add_fields(d, "h", 10'000);
  d.flush();
  CHECK(d.run({"HDEL", "h", "f1"}) == integer(1));
  CHECK(d.run({"HSET", "h", "f2", "changed"}) == integer(0));
  CHECK(d.engine().bytes() < 50'000);
  CHECK(d.read({"HMGET", "h", "f1", "f2"}) == "*2\r\n_\r\n" + bulk("changed"));
  CHECK(d.read({"HLEN", "h"}) == integer(9999));
  CHECK(load(checkpoint_of(d.machine())));
}
