// The budget of a unit, and the ways in which a costly entry lets the node go on: pauses, spills and the lane.
#include "core/kv/replies/errors.h"
#include "tests/test.h"
#include "tests/unit/kv/host.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// A sink that wants no replies, as on a follower.
struct Deaf final : ReplySink {
  bool listens() const override { return false; }
  void reply(size_t, Execution, std::string_view) override {}
};

// Makes the flat sets s0, s1 and so on, of 100 KiB each, and leaves them in files.
void make_sets(Host& host, int count) {
  for (int i = 0; i < count; ++i)
    host.run({{lua(fmt::format("for i = 1, 100 do redis.call('sadd', 's{}', ('m'):rep(990) .. i) end", i))}}, 3);
  host.driver.flush();
}

std::vector<Words> going_round(const std::string& name, int sets, int commands) {
  std::vector<Words> all(commands);
  for (int i = 0; i < commands; ++i) all[i] = {name, fmt::format("s{}", i % sets), "absent"};
  return all;
}

Units pipeline_of(const std::vector<Words>& commands) {
  Units units;
  for (const Words& command : commands) units.push_back({command});
  return units;
}

Words draw_command(SplitMix& random) {
  const auto pick = [&](size_t bound) { return static_cast<size_t>(random.next() % bound); };
  const auto key = [&](char type) { return fmt::format("{{k}}{}{}", type, pick(3)); };
  const auto any = [&] { return key("slzv"[pick(4)]); };
  const auto number = [&](size_t bound) { return std::to_string(pick(bound)); };
  const auto loop = [&](const std::string& body) {
    return lua(fmt::format("for i = 1, {} do {} end", pick(30), body));
  };
  switch (pick(24)) {
    case 0: return {"SETBIT", key('v'), number(80'000), "1"};
    case 1: return {"APPEND", key('v'), std::string(pick(300), 'a')};
    case 2: return {"GETDEL", key('v')};
    case 3: return {"COPY", any(), any(), "REPLACE"};
    case 4: return {"RENAME", any(), any()};
    case 5: return {"DEL", any(), any()};
    case 6: return {"PEXPIRE", any(), number(2000)};
    case 7: return {"SUNIONSTORE", key('s'), key('s'), key('s')};
    case 8: return {"ZUNION", "2", key('z'), key('s'), "WITHSCORES"};
    case 9: return {"SORT", key('l'), "ALPHA", "GET", "{k}v*", "GET", "#", "STORE", key('l')};
    case 10: return {"LTRIM", key('l'), number(9), "-2"};
    case 11: return {"SPOP", key('s'), number(20)};
    case 12: return {"MGET", key('v'), key('v'), key('v')};
    case 13: return {"KEYS", "*" + number(3)};
    case 14: return {"BITOP", "XOR", key('v'), key('v'), key('v')};
    case 15: return pick(8) == 0 ? Words{pick(2) == 0 ? "FLUSHALL" : "FLUSHDB"} : Words{"MOVE", any(), "1"};
    case 16: return loop(fmt::format("redis.pcall('copy', '{}', 'c' .. i % 3, 'replace') redis.call('dbsize')", any()));
    case 17: return lua(fmt::format("redis.pcall('del', '{}') redis.call('time') while true do end", any()));
    case 18:
    case 19: return loop(fmt::format("redis.pcall('sadd', '{}', i * {})", key('s'), pick(9)));
    case 20:
    case 21: return loop(fmt::format("redis.pcall('zadd', '{}', redis.call('time')[2], i * {})", key('z'), pick(9)));
    default: return loop(fmt::format("redis.pcall('rpush', '{}', i % 4)", key('l')));
  }
}

}  // namespace

TEST_CASE("replicas agree, whichever of them pauses, spills, runs in a lane or skips reads", "[kv][budget]") {
  size_t overruns = 0, deferred = 0, spills = 0, slow_units = 0;
  for (uint64_t seed = 1; seed <= 12; ++seed) {
    CAPTURE(seed);
    SplitMix random{seed};
    Tuning roomy{.packed_fields = 3,
                 .script_work = 40'000,
                 .script_total_work = 400'000,
                 .base_unit_work = 300'000,
                 .entry_work = 500'000};
    Tuning tiny = tiny_tuning();
    tiny.script_work = roomy.script_work;
    tiny.script_total_work = roomy.script_total_work;
    tiny.base_unit_work = roomy.base_unit_work;
    tiny.entry_work = roomy.entry_work;
    tiny.turn_work = 1 + random.next() % 20'000;
    tiny.slow_work = 1 + random.next() % 50'000;
    tiny.spill_bytes = tiny.least_share_bytes = tiny.unsealed_bytes = 200;
    Host plain(roomy), strained(tiny), follower(tiny);
    plain.limits = {.unit_kilowork = 450, .unit_kib = 40};
    for (int entry = 0; entry < 40; ++entry) {
      Units units(1 + random.next() % 5);
      for (std::vector<Words>& unit : units)
        for (size_t left = random.next() % 3 == 0 ? 5 : 1; left > 0; --left) unit.push_back(draw_command(random));
      plain.driver.now += 100;
      const std::string payload = plain.payload_of(units);
      Collected expected, got;
      Deaf deaf;
      plain.apply(payload, expected);
      strained.apply(payload, got);
      follower.apply(payload, deaf);
      REQUIRE(got.replies == expected.replies);
      REQUIRE(strained.driver.machine().digest() == plain.driver.machine().digest());
      REQUIRE(follower.driver.machine().digest() == plain.driver.machine().digest());
      if (random.next() % 3 == 0) strained.driver.flush();
      if (random.next() % 9 == 0) follower.driver.replace(load(checkpoint_of(follower.driver.machine()), tiny).value());
      for (const std::string& reply : expected.replies) {
        overruns += reply.starts_with(kOverrun) ? 1 : 0;
        deferred += reply == error(error_message_of({Refusal::kDeferred})) ? 1 : 0;
      }
    }
    CHECK(verify(strained.driver.machine()).has_value());
    CHECK(stored_keys(strained.driver.machine()) == stored_keys(plain.driver.machine()));
    spills += strained.spills;
    slow_units += strained.slow_units;
  }
  CHECK(std::min({overruns, deferred, spills, slow_units}) >= 20);
}

TEST_CASE("a transaction that holds too much is undone, with an error that names the limit", "[kv][budget]") {
  Host host;
  host.limits.unit_kib = 100;
  host.run({{{"SET", "long", std::string(10'000, 'x')}}});
  std::vector<Words> copies{{"PUBLISH", "c", "lost"}};
  for (int i = 0; i < 4; ++i) copies.push_back({"COPY", "long", fmt::format("copy{}", i)});
  CHECK(host.run({copies}).back() == integer(1));
  for (int i = 4; i < 10; ++i) copies.push_back({"COPY", "long", fmt::format("copy{}", i)});
  Collected done;
  host.apply(host.payload_of({copies}), done);
  for (const std::string& reply : done.replies) CHECK(reply.starts_with(kOverrun + "102400 bytes of memory"));
  CHECK(done.messages.empty());
  CHECK(host.driver.read({"DBSIZE"}) == integer(5));
  CHECK(host.run({copies}, 3).back() == integer(1));  // The result that this version has always given.
}

TEST_CASE("a costly read fails alone, and the writes of its transaction stay", "[kv][budget]") {
  Host host;
  host.run({{{"SET", "long", std::string(100'000, 'x')}}});
  host.limits.unit_kib = 50;
  const Words replies = host.run({{{"INCR", "n"}, {"BITCOUNT", "long"}, {"INCR", "n"}}});
  CHECK(replies.at(1).starts_with(kOverrun));
  CHECK(replies.at(2) == integer(2));
}

TEST_CASE("the budget admits copying and trimming a collection of a quarter of it", "[kv][budget]") {
  Host host;
  host.limits = {.collection_kib = 256, .unit_kilowork = 12 * 1024 * 1024 / 1000, .unit_kib = 1024};
  const size_t element_bytes = GENERATE(0, 1000);
  while (host.run({{{"RPUSH", "list", std::string(element_bytes, 'x')}}}, 3).at(0).starts_with(':')) continue;
  CHECK(host.run({{{"COPY", "list", "copy"}}}).at(0) == integer(1));
  CHECK(host.run({{{"LTRIM", "list", "0", "0"}}}).at(0) == kOk);
}

TEST_CASE("a unit loads each collection once, and is refused if they exceed its budget together", "[kv][budget]") {
  const std::string name = GENERATE("SREM", "SISMEMBER");
  Host host(Tuning{.cache_bytes = 1000, .turn_work = 100, .slow_work = 100});
  make_sets(host, 5);
  host.limits = {.collection_kib = 150, .unit_kib = 600};
  for (const uint32_t version : {4, 3}) {
    const uint64_t before = host.driver.engine().counts.misses;
    CHECK(host.run({going_round(name, 4, 200)}, version) == Words(200, integer(0)));
    CHECK(host.driver.engine().counts.misses - before <= 8);  // the head and the members of each
  }
  CHECK(host.run({going_round(name, 5, 200)}).back().starts_with(kOverrun));
}

TEST_CASE("a pipeline over large collections is cut, unless the leader has them in its cache", "[kv][budget]") {
  Host host;
  make_sets(host, 3);
  host.driver.replace(load(checkpoint_of(host.driver.machine())).value());
  host.limits.unit_kib = 440;
  const Units pipeline = pipeline_of(going_round("SREM", 2, 10));
  const auto is_cached = [&](const Units& units) {
    return host.driver.machine().has_cached(host.payload_of(units), 440 * limits::kKiB);
  };
  CHECK(host.run(pipeline_of(going_round("SREM", 1, 10))) == Words(10, integer(0)));
  CHECK(std::ranges::count(host.run(pipeline), error(error_message_of({Refusal::kDeferred}))) == 8);
  CHECK(!is_cached(pipeline));  // The last entry had to load values.
  host.run(pipeline);
  CHECK(is_cached(pipeline));
  CHECK(!is_cached(pipeline_of(going_round("SREM", 3, 10))));
  host.limits.is_cached = true;
  CHECK(host.run(pipeline) == Words(10, integer(0)));
}

TEST_CASE("with any memory, only a unit with much data may work for long", "[kv][budget]") {
  Host host(Tuning{.base_unit_work = 200'000});
  make_sets(host, 1);
  CHECK(host.run({{{"COPY", "s0", "copy"}}}).at(0) == integer(1));
  CHECK(host.run({std::vector(100, lua("for i = 1, 1000 do end"))}).at(0).starts_with(kOverrun));
}

TEST_CASE("a command on a part of a long value pays for that part", "[kv][budget]") {
  Host host;
  host.run({{{"SETBIT", "long", "8000000", "1"}}});
  host.limits.unit_kilowork = 2000;
  const Words cheap = GENERATE(Words{"GETBIT", "long", "1"}, Words{"BITCOUNT", "long", "0", "9"},
                               Words{"BITPOS", "long", "0"}, Words{"SETBIT", "long", "1", "0"});
  CHECK(host.run({std::vector(1000, cheap)}) == Words(1000, integer(0)));
  CHECK(host.run({std::vector(1000, Words{"BITCOUNT", "long"})}).back().starts_with(kOverrun));
}

TEST_CASE("a unit pays once for compiling each script, whether or not the node has it compiled", "[kv][budget]") {
  Host host;
  host.limits.unit_kilowork = 5000;
  std::vector<Words> different(50);
  for (int i = 0; i < 50; ++i) different[i] = lua(fmt::format("return {:<10000}", i));
  CHECK(host.run({std::vector(50, different[1])}) == Words(50, integer(1)));
  CHECK(host.run({different}).at(0).starts_with(kOverrun));
  CHECK(host.run(pipeline_of(different)).back() == integer(49));
  CHECK(host.run({different}).at(0).starts_with(kOverrun));
}

TEST_CASE("the replies of a transaction's writes count against its budget", "[kv][budget]") {
  Host host;
  host.run({{{"SET", "long", std::string(10'000, 'x')}}});
  host.limits.unit_kib = 200;
  CHECK(host.run({std::vector(5, Words{"GETEX", "long"})}).back().starts_with('$'));
  CHECK(host.run({std::vector(20, Words{"GETEX", "long"})}).at(0).starts_with(kOverrun));
}

TEST_CASE("a script is undone alone, also in a collection that its transaction has made", "[kv][budget]") {
  Host host(Tuning{.packed_fields = 2, .script_work = 10'000});
  const Words endless =
      lua("for _, k in ipairs{'s', 't'} do redis.call('sadd', k, 5, 6, 7, 8) redis.call('srem', k, 1, 8) "
          "redis.call('sadd', k, 8) end while true do end");
  const Words replies =
      host.run({{{"SADD", "s", "1", "2", "3", "4"}, endless, {"SINTERCARD", "1", "s"}, {"EXISTS", "t"}}});
  CHECK(replies.at(2) == integer(4));
  CHECK(replies.at(3) == integer(0));
  CHECK(verify(host.driver.machine()).has_value());
}

TEST_CASE("SORT in a lane loads the keys of its pattern together, and the cache stops searching among them",
          "[kv][budget]") {
  const Tuning tuning{.cache_bytes = 200'000, .look_ahead_keys = 1000, .slow_work = 100};
  Host host(tuning);
  host.run({{lua("for i = 1, 3000 do redis.call('rpush', 'l', i) redis.call('set', 'w' .. i, -i) end")}});
  host.driver.replace(load(checkpoint_of(host.driver.machine()), tuning).value());
  ptrdiff_t max_searched = 0;
  host.on_pause = [&] {
    Evictor::Eviction eviction;
    while (host.driver.machine().table().evictor.evict(eviction)) continue;
    max_searched = std::max(max_searched, -eviction.work);
  };
  host.waits = 0;
  CHECK(host.run({{{"SORT", "l", "BY", "w*", "LIMIT", "0", "1"}}}).at(0) == "*1\r\n" + bulk("3000"));
  CHECK(host.waits < 10);
  CHECK(max_searched < 2000);
}

TEST_CASE("a collection that a slow transaction has made is whole after a script has deleted it in vain",
          "[kv][budget]") {
  Host host(Tuning{.packed_fields = 2, .script_work = 10'000, .slow_work = 100});
  host.run({{{"SADD", "old", "1", "2", "3", "4"}}});
  const Words making = GENERATE(Words{"COPY", "old", "s"}, Words{"SADD", "s", "1", "2", "3", "4"});
  CHECK(host.run({{making, lua("redis.call('del', 's') while true do end"), {"SREM", "s", "1", "4"}}}).at(2) ==
        integer(2));
}

TEST_CASE("a cancelled SORT ends at that pause, because its arguments may be gone", "[kv][budget]") {
  Host host(Tuning{.turn_work = 20'000, .slow_work = 100});
  host.run({{lua("for i = 1, 300 do redis.call('rpush', 'l', i) end")}});
  const size_t last_pause = host.pauses + GENERATE(5, 6, 7, 8);
  host.on_pause = [&] { host.is_cancelled = host.pauses >= last_pause; };
  CHECK_THROWS_AS(host.run({{{"SORT_RO", "l", "BY", "w*"}}}), fiber::Cancelled);
  CHECK(host.pauses == last_pause);
}

TEST_CASE("a collection that a transaction reads and then writes counts once", "[kv][budget]") {
  Host host;
  make_sets(host, 2);
  host.limits.unit_kib = 440;
  std::vector<Words> commands;
  for (const char* name : {"SISMEMBER", "SREM", "SISMEMBER"})
    for (const Words& command : going_round(name, 2, 2)) commands.push_back(command);
  CHECK(host.run({commands}) == Words(6, integer(0)));
}

TEST_CASE("a key that an undone slow unit has written is evicted again", "[kv][budget]") {
  Host host(Tuning{.cache_bytes = 1, .script_work = 400'000, .turn_work = 100, .slow_work = 100});
  host.run({{{"SET", "k", "v"}}});
  host.driver.flush();
  host.run({{lua("redis.call('set', 'k', 'w') while true do end")}});
  host.driver.engine().tidy_fully();
  CHECK(host.driver.machine().table().contents.keys.resident_keys() == 0);
}

TEST_CASE("an old log's pipeline on long values stays within the cache", "[kv][budget]") {
  Host host(Tuning{.cache_bytes = 1 << 20, .unsealed_bytes = 1 << 16, .spill_bytes = 1 << 16});
  const int keys = GENERATE(1, 100);
  Units pipeline;
  for (int i = 0; i < 100; ++i) {
    pipeline.push_back({{"SETBIT", fmt::format("k{}", i % keys), std::to_string(i), "1"}});
    pipeline.push_back({{"SETBIT", fmt::format("k{}", i % keys), std::to_string(800'000 - i), "1"}});
  }
  CHECK(host.run(pipeline, 3) == Words(200, integer(0)));
  CHECK(host.max_bytes < 2 << 20);
  CHECK(host.driver.read({"BITCOUNT", "k0"}) == integer(200 / keys));
  CHECK(load(checkpoint_of(host.driver.machine())).has_value());
}

TEST_CASE("a script that follows a chain of cold keys reads each once, and does not keep them", "[kv][budget]") {
  Host host(Tuning{.cache_bytes = 1 << 18, .slow_work = 200'000});
  for (int i = 0; i < 1000; ++i)
    host.run({{{"SET", fmt::format("k{}", i), fmt::format("{:<5000}", fmt::format("k{}", i + 1))}}});
  host.driver.flush();
  size_t max_bytes = 0;
  host.on_pause = [&] { max_bytes = std::max(max_bytes, host.driver.engine().heap().bytes()); };
  const uint64_t lookups = host.driver.engine().counts.lookups;
  const Words chain = lua("local k = 'k0' for i = 1, 1000 do k = redis.call('getdel', k):match('%w+') end return k");
  CHECK(host.run({{chain}}).at(0) == bulk("k1000"));
  CHECK(host.driver.engine().counts.lookups - lookups < 3000);
  CHECK(max_bytes > 0);
  CHECK(max_bytes < 1 << 20);
}

TEST_CASE("work that version 3 did not count ends an endless script, but not in an old log", "[kv][budget]") {
  const std::string body = GENERATE("redis.call('sintercard', 2, 's', 's')", "redis.call('keys', '*none')", "n = #t");
  Host host(Tuning{.script_total_work = 8'000'000});
  for (int i = 0; i < 100; ++i) host.run({{{"SADD", "s", std::to_string(i)}}, {{"SET", std::to_string(i), "v"}}});
  // The keys of t make # double its key until that overflows, and then count from 1.
  const Words loop =
      lua("local t, n = {} for i = 1, 40000 do t[-i] = 1 end for i = 1, 40000 do t[-i] = nil end "
          "for i = 0, 30 do t[2^i] = 1 end for i = 1, 10000 do t[i] = 1 end "
          "for i = 1, 250 do " +
          body + " end return #t");
  CHECK(host.run({{loop}}).at(0).starts_with("-ERR script exceeded its budget"));
  CHECK(host.run({{loop}}, 3).at(0) == integer(10'000));
}

TEST_CASE("a script pays for a rehash of colliding keys before it begins", "[kv][budget]") {
  Host host(Tuning{.script_total_work = 30'000'000});
  // Lua takes the sum of a number's halves modulo the nodes minus 1. So with a step of 16,383, the keys collide only
  // when the table grows to 16,384 nodes.
  const auto filling = [](int step) {
    return lua(fmt::format("local t = {{}} for i = 1, 8193 do t[2^52 + i * {}] = 1 end return 1", step));
  };
  CHECK(host.run({{filling(1)}}).at(0) == integer(1));
  CHECK(host.run({{filling(16'383)}}).at(0).starts_with("-ERR script exceeded its budget"));
}

TEST_CASE("another shard runs scripts while one is suspended, and a cancelled unit leaves nothing", "[kv][budget]") {
  Host host(Tuning{.turn_work = 100'000, .slow_work = 100'000});
  Driver other(std::make_unique<StateMachine>(host.driver.machine().resources(), ShardState::whole()));
  host.on_pause = [&] { CHECK(other.run(lua("return redis.call('incr', 'n')")) == integer(host.pauses)); };
  const Words sum = lua("redis.call('incr', 'n') local n = 0 for i = 1, 1e5 do n = n + 1 end return n");
  CHECK(host.run({{sum}}).at(0) == integer(100'000));
  CHECK(host.pauses > 3);
  const uint64_t digest = host.driver.machine().table().digest();
  host.is_cancelled = true;
  CHECK_THROWS_AS(host.run({{sum}}), fiber::Cancelled);
  CHECK(host.driver.machine().table().digest() == digest);
  CHECK(other.run(lua("return 7")) == integer(7));
}

TEST_CASE("TIME rises from script to script, also after a checkpoint", "[kv][budget]") {
  Host host;
  const Words time = lua("local a, b = redis.call('time'), redis.call('time') return a[2] + b[2]");
  CHECK(host.run({{time}, {time, time}}) == Words{integer(0), integer(2), integer(4)});
  host.driver.replace(load(checkpoint_of(host.driver.machine())).value());
  CHECK(host.run({{time}}) == Words{integer(6)});
  CHECK(host.run({{time}, {time}}, 3) == Words{integer(0), integer(0)});
  ++host.driver.now;
  CHECK(host.run({{time}}) == Words{integer(2000)});
}

TEST_CASE("removing most of a collection leaves the same state as removing the fields one by one") {
  const Words removal = GENERATE(Words{"ZREMRANGEBYRANK", "z", "3", "-5"}, Words{"LTRIM", "l", "700", "705"},
                                 Words{"ZPOPMAX", "z", "999"});
  Host at_once, singly;
  std::vector<Words> seen;
  for (Host* host : {&at_once, &singly}) {
    host->run({{lua("for i = 1, 1000 do redis.call('zadd', 'z', i % 7, i) redis.call('rpush', 'l', i) end")},
               {{"EXPIRE", removal[1], "100"}}});
    host->run({{removal}}, host == &at_once ? kVersionWithBudgets : kVersionWithBudgets - 1);
    host->driver.flush();
    seen.push_back(host->run({{{"ZRANGE", "z", "0", "-1"}}, {{"LRANGE", "l", "0", "-1"}}}));
  }
  CHECK(seen[0] == seen[1]);
  CHECK(at_once.driver.machine().digest() == singly.driver.machine().digest());
  CHECK(at_once.driver.machine().table().meter.priced() < singly.driver.machine().table().meter.priced());
}
