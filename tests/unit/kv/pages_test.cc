// Large values in pages: what a command loads and writes, and that pages and caches change no reply or digest.
#include "core/kv/pages/bit_kernels.h"
#include "core/kv/stored/page_format.h"
#include "tests/test.h"
#include "tests/unit/forms.h"
#include "tests/unit/kv/host.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

constexpr uint32_t kVersionWithoutPages = kVersionWithPages - 1;

std::string defect_of(Driver& driver) {
  const Result<void> verified = verify(driver.machine());
  return verified ? "none" : verified.error().message;
}

// Has real pages, and evicts everything after each flush.
struct ColdHost : Host {
  ColdHost() : Host({.cache_bytes = limits::kMiB / 2}) {}

  void flush() {
    const size_t limit = std::exchange(driver.engine().limit, 1);
    driver.flush();
    driver.engine().limit = limit;
  }

  std::string call(const Words& words, uint32_t version = kVersionWithPages) { return run({{words}}, version).at(0); }
  // Calls a command with the arguments `words` in Lua, for i from 1 to `count`.
  void repeat(int count, const std::string& words, uint32_t version = kVersionWithPages) {
    REQUIRE(call(lua(fmt::format("for i = 1, {} do redis.call({}) end", count, words)), version) == kNull);
    flush();
  }
  struct Cost {
    uint64_t pages;    // The number of pages loaded.
    uint64_t written;  // The bytes of the entries written.
  };
  Cost cost_of(const Words& words, const std::string& reply) {
    const Cache::Counts before = driver.engine().counts;
    CHECK(call(words) == reply);
    flush();
    const Cache::Counts& after = driver.engine().counts;
    return {after.loaded_pages - before.loaded_pages, after.applied_bytes - before.applied_bytes};
  }
};

Words draw_large_command(SplitMix& random) {
  const auto pick = [&](size_t bound) { return static_cast<size_t>(random.next() % bound); };
  const auto key = [&](char type) { return fmt::format("{}{}", type, pick(2)); };
  const auto number = [&](size_t bound) { return std::to_string(pick(bound)); };
  const auto text = [&] { return std::string(pick(20) == 0 ? 700 : pick(50), 'v') + number(9); };
  const auto loop = [&](const std::string& body) {
    return lua(fmt::format("for i = 1, {} do redis.pcall({}) end", pick(90), body));
  };
  const char type = "lhzxv"[pick(5)];
  const std::string own = key(type);
  switch (pick(34)) {
    case 0: return loop(fmt::format("'{}push', '{}', i % 9", type < 'v' ? 'l' : 'r', key('l')));
    case 1: return loop(fmt::format("'hset', '{}', i * 3, ('v'):rep(i)", key('h')));
    case 2: return loop(fmt::format("'zadd', '{}', i % {}, 'member' .. i", key('z'), int{type} % 11 + 1));
    case 3: return loop(fmt::format("'xadd', '{}', '*', 'f', i", key('x')));
    case 4: return {"LTRIM", key('l'), number(25), "-1" + number(9)};
    case 5: return {pick(2) == 0 ? "LPOP" : "RPOP", key('l'), number(9)};
    case 6: return {"LINSERT", key('l'), "BEFORE", number(9), text()};
    case 7: return {"LREM", key('l'), "-" + number(4) + "1", number(9)};
    case 8: return {"LRANGE", key('l'), number(30), "-1"};
    case 9: return {"LMOVE", key('l'), key('l'), "LEFT", "RIGHT"};
    case 10: return {"HSET", key('h'), number(200), text(), number(200), text()};
    case 11: return loop(fmt::format("'hdel', '{}', i * 2", key('h')));
    case 12: return {"HGETALL", key('h')};
    case 13: return {"HMGET", key('h'), number(200), number(200), number(200)};
    case 14: return {"ZINCRBY", key('z'), number(9), "member" + number(90)};
    case 15: return {"ZREMRANGEBYRANK", key('z'), number(9), number(80)};
    case 16: return {"ZREVRANGE", key('z'), number(9), "-1", "WITHSCORES"};
    case 17: return {"ZRANK", key('z'), "member" + number(90)};
    case 18: return {"ZUNIONSTORE", key('z'), "2", key('z'), key('z')};
    case 19: return {"XTRIM", key('x'), "MAXLEN", number(90)};
    case 20: return {"XGROUP", "CREATE", key('x'), "g", "0"};
    case 21: return {"XREADGROUP", "GROUP", "g", "c", "COUNT", number(9), "STREAMS", key('x'), ">"};
    case 22: return {"SETRANGE", key('v'), number(3000), text()};
    case 23: return {pick(4) == 0 ? "SET" : "APPEND", key('v'), text()};
    case 24: return {"BITFIELD", key('v'), "INCRBY", "u40", number(9000), "77", "GET", "i9", number(9000)};
    case 25: return {"BITCOUNT", key('v'), number(9000), "-1" + number(99), "BIT"};
    case 26: return {"BITPOS", key('v'), number(2), number(900)};
    case 27: return pick(2) == 0 ? Words{"RANGE", "v", "w"} : Words{"BITOP", "XOR", key('v'), key('v'), key('v')};
    case 28: return {"GETRANGE", key('v'), number(900), "-1"};
    case 29: return {"RENAME", own, key(type)};
    case 30: return {"COPY", own, key(type), "REPLACE"};
    case 31: return {"PEXPIRE", own, number(900)};
    case 32: return {"DUMP", own};
    default:
      return lua(
          fmt::format("redis.call('ltrim', '{0}', 9, -9) for i = 1, 30 do redis.call('lpush', '{0}', i) end "
                      "while true do end",
                      key('l')));
  }
}

// Sets the tuning values that must be equal on all replicas.
Tuning with_small_forms(Tuning tuning) {
  tuning.packed_fields = 3;
  tuning.script_work = 200'000;
  tuning.nominal_page_bytes = 600;
  tuning.free_lookups = 2;
  tuning.copied_value_bytes = 500;
  tuning.whole_string_bytes = 300;
  tuning.patched_string_bytes = 8;
  tuning.chunk_bytes = 40;
  return tuning;
}

}  // namespace

TEST_CASE("replicas with other pages and caches agree with each other, and with the flat layout", "[kv][pages]") {
  for (uint64_t seed = 1; seed <= quick_or_full(4, 8); ++seed) {
    CAPTURE(seed);
    SplitMix random{seed};
    Tuning tiny = with_small_forms(tiny_tuning());
    tiny.cache_bytes = seed % 3 * 9000 + 1;
    tiny.sealed_changes = 1 + seed % 7;
    tiny.tree_node_items = 4 + seed % 5;
    tiny.page_bytes = 40 * seed * seed;
    tiny.page_parts = 1 + seed % 6;
    tiny.unsealed_bytes = 300 * seed;
    tiny.slow_work = seed % 4 == 0 ? 1 : 100'000 * seed;
    tiny.turn_work = 3000;
    Host flat(with_small_forms({})), cached(with_small_forms({})), cold(tiny);
    const bool has_budget = seed % 2 == 1;
    if (has_budget) cached.limits = cold.limits = {.unit_kib = 24};
    for (size_t step = 0; step < 300; ++step) {
      std::vector<Words> unit(1 + random.next() % 3);
      for (Words& command : unit) command = draw_large_command(random);
      CAPTURE(step, unit);
      const uint32_t version = step < 60 || step % 29 == 0 ? kVersionWithoutPages : kVersionWithPages;
      const Words replies = cached.run({unit}, version);
      REQUIRE(cold.run({unit}, version) == replies);
      REQUIRE(cold.driver.machine().digest() == cached.driver.machine().digest());
      if (!has_budget) {
        const Words of_flat = flat.run({unit}, kVersionWithoutPages);
        REQUIRE(of_flat.size() == replies.size());
        // The two versions count the lag of groups differently.
        for (size_t i = 0; i < replies.size(); ++i)
          if (unit[i][0] != "DUMP" || !unit[i][1].starts_with('x')) REQUIRE(of_flat[i] == replies[i]);
      }
      for (Host* host : {&flat, &cached, &cold}) host->driver.now += 3;
      if (step % 5 == 0) cold.driver.flush();
      cold.driver.compact();
      if (step % 23 == 0) REQUIRE(defect_of(cold.driver) == "none");
      if (step % 97 == 0) cold.driver.replace(load(checkpoint_of(cold.driver.machine()), tiny).value());
    }
    REQUIRE(defect_of(cached.driver) == "none");
  }
}

TEST_CASE("a cold command on one element loads one path, and writes only its change", "[kv][pages]") {
  ColdHost host;
  host.repeat(20'000, "'hset', 'h', i, ('v'):rep(100)");
  host.repeat(20'000, "'rpush', 'l', i");
  host.repeat(20'000, "'zadd', 'z', i, 'm' .. i");
  host.repeat(1, "'set', 's', ('s'):rep(4000000)");
  const std::tuple<Words, std::string, uint64_t> rows[] = {
      {{"HLEN", "h"}, integer(20'000), 0},
      {{"HSET", "h", "7", "new"}, integer(0), 3},
      {{"HGET", "h", "7"}, bulk("new"), 3},
      {{"LPOP", "l"}, bulk("1"), 3},
      {{"RPUSH", "l", "last"}, integer(20'000), 3},
      {{"RENAME", "l", "other slot"}, kOk, 0},
      {{"LINDEX", "other slot", "9000"}, bulk("9002"), 3},
      {{"ZRANK", "z", "m5000"}, integer(4999), 6},
      {{"EXPIRE", "s", "1000"}, integer(1), 0},
      {{"SETBIT", "s", "8000000", "1"}, integer(0), 3},
      {{"APPEND", "s", "end"}, integer(4'000'003), 3},
      {{"DEL", "h", "z", "s"}, integer(3), 0},
  };
  for (const auto& [words, reply, pages] : rows) {
    CAPTURE(words);
    const ColdHost::Cost cost = host.cost_of(words, reply);
    CHECK(cost.pages == pages);
    CHECK(cost.written < 400);
  }
  REQUIRE(defect_of(host.driver) == "none");
}

TEST_CASE("a short field is read without the long ones beside it", "[kv][pages]") {
  ColdHost host;
  host.repeat(40, "'hset', 'h', i, ('v'):rep(i % 2 * 600000 + 1)");
  const uint64_t before = host.driver.machine().table().loading_work;
  for (int i = 2; i <= 40; i += 2) CHECK(host.call({"HGET", "h", std::to_string(i)}) == bulk("v"));
  CHECK(host.driver.machine().table().loading_work - before < 600'000);
}

TEST_CASE("long members with equal scores and a common prefix keep their order, and small pages", "[kv][pages]") {
  constexpr size_t kPrefix = 200'000;
  const auto member = [](int number) { return std::string(kPrefix, 'm') + std::to_string(number); };
  ColdHost host;
  for (int nth = 0; nth < 90; ++nth) {
    // Without a bound on inner pages, each new member would rewrite the bounds of up to 64 others.
    CHECK(host.cost_of({"ZADD", "z", "0", member(10 + nth * 7 % 90)}, integer(1)).written < 16 * kPrefix);
  }
  CHECK(host.call({"ZRANK", "z", member(47)}) == integer(37));
  CHECK(host.call({"ZREMRANGEBYRANK", "z", "1", "-2"}) == integer(88));
  host.flush();
  CHECK(host.call({"ZRANGE", "z", "0", "-1"}) == "*2\r\n" + bulk(member(10)) + bulk(member(99)));
  REQUIRE(defect_of(host.driver) == "none");
}

TEST_CASE("an entry of version 3 adds no long member, and keeps one that it copies in pages", "[kv][pages]") {
  const std::string member(limits::kMaxKeyBytes + 1, 'm');
  ColdHost host;
  CHECK(host.call({"ZADD", "z", "1", member}, kVersionWithoutPages).starts_with("-ERR field name exceeds"));
  host.repeat(300, "'zadd', 'z', 0, i");
  CHECK(host.call({"ZADD", "z", "1", member}) == integer(1));
  const std::string dumped = host.call({"DUMP", "z"});
  const size_t begin = dumped.find('\n') + 1;
  const Words restore{"RESTORE", "restored", "0", dumped.substr(begin, dumped.size() - begin - 2)};
  CHECK(host.call(restore, kVersionWithoutPages).contains("maximum allowed size of 65535 bytes"));
  CHECK(host.call(restore) == kOk);
  CHECK(host.call({"COPY", "z", "copy"}, kVersionWithoutPages) == integer(1));
  CHECK(host.call({"ZRANGESTORE", "range", "z", "0", "-1"}, kVersionWithoutPages) == integer(301));
  host.flush();
  host.driver.compact_fully();
  for (const char* key : {"restored", "copy", "range"}) {
    CHECK(host.call({"ZRANK", key, member}) == integer(300));
    CHECK(host.driver.machine()
              .table()
              .contents.keys.record_of(HashedKey(key, 0, {}))
              ->collection()
              .generation.is_paged());
  }
  REQUIRE(defect_of(host.driver) == "none");
}

TEST_CASE("trimming a list loads only inner and border pages, and frees the others on disk", "[kv][pages]") {
  ColdHost host;
  host.repeat(64'000, "'rpush', 'l', i");  // 1,000 leaves
  const uint64_t stored = host.driver.machine().table().files()->entry_bytes();
  CHECK(host.cost_of({"LTRIM", "l", "60000", "-1"}, kOk).pages < 40);
  CHECK(host.call({"LPOP", "l"}) == bulk("60001"));
  host.driver.compact_fully();
  REQUIRE(defect_of(host.driver) == "none");
  CHECK(host.driver.machine().table().files()->entry_bytes() < stored / 10);
}

TEST_CASE("a unit pays for the pages that it touches, and a visit in passing holds few of them", "[kv][pages]") {
  ColdHost host;
  host.repeat(40'000, "'rpush', 'l', ('v'):rep(200) .. i");
  host.limits = {.collection_kib = 1, .unit_kib = 1024};
  CHECK(host.call(lua("for i = 1, 1000 do redis.call('lindex', 'l', i) end")) == kNull);
  CHECK(host.call(lua("for i = 1, 1000 do redis.call('lindex', 'l', 40 * i) end")).starts_with(kOverrun));
  CHECK(host.call({"SORT", "l", "ALPHA", "STORE", "sorted"}).starts_with(kOverrun));
  CHECK(host.call({"COPY", "l", "copy"}).starts_with(kOverrun));
  CHECK(host.call({"RPUSH", "l", "last"}) == integer(40'001));
  size_t max_bytes = 0;
  host.on_pause = [&] { max_bytes = std::max(max_bytes, host.driver.engine().bytes()); };
  CHECK(host.call({"LREM", "l", "1", "last"}) == integer(1));
  CHECK(max_bytes > 0);
  CHECK(max_bytes < limits::kMiB);
}

TEST_CASE("the budget bounds the loading of a script that passes the same pages again and again", "[kv][pages]") {
  constexpr uint32_t kKilowork = 100'000;
  ColdHost host;
  host.repeat(1, "'set', 's', ('s'):rep(4000000)");
  host.limits = {.collection_kib = 1, .unit_kilowork = kKilowork, .unit_kib = 1024};
  const Table& table = host.driver.machine().table();
  const uint64_t loaded = table.loading_work, worked = table.work();
  CHECK(host.call(lua("while true do redis.call('bitcount', 's') end")).starts_with(kOverrun));
  CHECK(table.loading_work - loaded > 8'000'000);
  CHECK(table.work() - worked < uint64_t{3000} * kKilowork);
}

TEST_CASE("a slow unit reads no pages ahead that would be evicted before it uses them", "[kv][pages]") {
  constexpr uint64_t kBytes = 4'000'000;
  const auto loaded_with = [&](size_t cache_bytes, size_t reply_bytes) {
    Host host({.cache_bytes = cache_bytes, .turn_work = 1000});
    REQUIRE(host.run({{lua(fmt::format("redis.call('set', 's', ('s'):rep({}))", kBytes))}}).at(0) == kNull);
    host.driver.flush();
    host.driver.engine().slow_unit_bytes = reply_bytes;
    const uint64_t before = host.driver.machine().table().loading_work;
    CHECK(host.run({{lua("for i = 1, 5e6 do end return redis.call('bitcount', 's')")}}).at(0) == integer(5 * kBytes));
    return host.driver.machine().table().loading_work - before;
  };
  const uint64_t with_tiny_cache = loaded_with(1, 0);
  const uint64_t with_long_replies = loaded_with(8 * limits::kMiB, limits::kMaxReplyBytes);
  for (const uint64_t loaded : {with_tiny_cache, with_long_replies}) {
    CHECK(loaded > kBytes / 2);
    CHECK(loaded < kBytes * 5 / 4);
  }
}

TEST_CASE("an old collection becomes paged at its first write, with the same digest", "[kv][pages]") {
  ColdHost host;
  host.repeat(5000, "'zadd', 'z', i, i", kVersionWithoutPages);
  CHECK(decode_manifest(checkpoint_of(host.driver.machine()).manifest)->version == kManifestVersion);
  const uint64_t digest = host.driver.machine().table().digest();
  const bool was_read = GENERATE(false, true);  // After a read, the leader converts the value.
  if (was_read) host.cost_of({"mneme.convert", "z"}, kOk);
  CHECK(host.cost_of({"ZADD", "z", "0", "new"}, integer(1)).pages == (was_read ? 6 : 0));
  CHECK(host.cost_of({"ZREM", "z", "new"}, integer(1)).pages == 6);
  CHECK(host.driver.machine().table().digest() == digest);
  CHECK(decode_manifest(checkpoint_of(host.driver.machine()).manifest)->version == kManifestVersionWithPages);
  REQUIRE(defect_of(host.driver) == "none");
}

TEST_CASE("a write that changes nothing leaves the larger page of another replica as it is", "[kv][pages]") {
  ColdHost host;
  host.repeat(50, "'hset', 'h', i, ('v'):rep(100)");
  host.driver.replace(load(checkpoint_of(host.driver.machine()), Tuning{.tree_node_items = 4}).value());
  CHECK(host.cost_of({"HDEL", "h", "absent"}, integer(0)).written == 0);
  REQUIRE(defect_of(host.driver) == "none");
}

TEST_CASE("a renamed value follows its new slot through a split, and leaves the shard of its home", "[kv][pages]") {
  for (const auto& [from, to] : {std::pair("a", "b"), std::pair("b", "a")}) {  // the slots 15495 and 3300
    ColdHost host;
    host.repeat(30'000, fmt::format("'rpush', '{}', i", from));
    CHECK(host.call({"RENAME", from, to}) == kOk);
    Driver& parent = host.driver;
    Collected split = parent.apply(parent.batch().add(split_command({Epoch(1), 8192, GroupId(9)})).finish());
    Driver child(std::move(split.splits.at(0).second));
    for (Driver* half : {&parent, &child}) {
      half->flush();
      half->compact_fully();
      Driver restarted(load(checkpoint_of(half->machine())).value());
      if (half->machine().shard().slots.contains(slot_of(to)))
        CHECK(restarted.run({"RPOP", to}) == bulk("30000"));
      else
        CHECK(half->machine().table().files()->entry_bytes() < 200);
    }
  }
}

TEST_CASE("a string grows to 512 MiB, and stores only what was written", "[kv][pages]") {
  ColdHost host;
  CHECK(host.call({"SETBIT", "s", "100000000", "1"}, kVersionWithoutPages).starts_with("-ERR bit offset"));
  CHECK(host.cost_of({"SETBIT", "s", "4294967295", "1"}, integer(0)).written < 2000);
  CHECK(host.call({"SETBIT", "s", "4294967296", "1"}).starts_with("-ERR bit offset"));
  CHECK(host.call({"APPEND", "s", "x"}) == error(kStringTooLong));
  CHECK(host.call({"BITPOS", "s", "1"}) == integer(4'294'967'295));
  CHECK(host.call({"GETRANGE", "s", "-2", "-1"}) == bulk({"\0\1", 2}));
  for (const char* name : {"GET", "GETDEL", "MGET", "MNEME.GETTYPED"})
    CHECK(host.call({name, "s"}) ==
          error(std::string(kReplyTooLong) + ": the limit is 67108864 bytes, and GETRANGE reads a part"));
  CHECK(host.call({"STRLEN", "s"}) == integer(512 << 20));
}

TEST_CASE("all sets of instructions give the same results on bitmaps", "[kv][pages]") {
  using namespace bitmaps;
  for (size_t size = 0; size < 1200; size += 1 + size / 20) {
    std::string bytes(size / 2, '\xff');
    while (bytes.size() < size) bytes += static_cast<char>(mix(bytes.size()) % 255);
    uint64_t ones = 0;
    for (const char byte : bytes) ones += std::popcount(static_cast<uint8_t>(byte));
    for (const Instructions with : {Instructions::kPlain, Instructions::kAvx2, Instructions::kAvx512}) {
      if (with > widest_instructions()) continue;
      CHECK(ones_in(bytes, with) == ones);
      CHECK(run_of(0xff, bytes, with) == size / 2);
      std::string inverted(size, '\xff');
      fold_into(inverted.data(), BitOperation::kXor, bytes, with);
      CHECK(ones_in(inverted) == 8 * size - ones);
    }
  }
}

TEST_CASE("a damaged part of a page is refused, or gives the same elements", "[kv][pages]") {
  const std::string old(64, 'v'), now = old.substr(0, 20) + "changed" + old.substr(27);
  std::vector<std::string> parts(2);
  append_insertion(parts[0], 0, {"gone", "1"});
  append_insertion(parts[0], 1, {"name", old});
  append_replacement(parts[1], 1, old, now);
  append_erasure(parts[1], 0);
  const PageLink link{ElementSums::of("name", now)};
  StoredPage page;
  REQUIRE(page.decode(parts, link));
  for (uint64_t seed = 0; seed < 20'000; ++seed) {
    std::vector<std::string> damaged = parts;
    std::string& part = damaged[seed % 2];
    part.replace(mix(seed) % part.size(), seed / 2 % 3, seed / 6 % 11, static_cast<char>(mix(~seed)));
    if (page.decode(damaged, link)) REQUIRE((page.elements.size() == 1 && page.elements[0].value == now));
  }
}

TEST_CASE("a staged batch runs at its last part, and a new term drops an incomplete one", "[kv][pages]") {
  Host host;
  StateMachine& machine = host.driver.machine();
  const auto entries = staged_entries(host.payload_of({{{"APPEND", "k", std::string(500, 'v')}}}), 200);
  for (const auto& entry : std::span(entries).first(entries.size() - 1))
    CHECK(host.driver.apply(*entry).replies.empty());
  CHECK(machine.staged_bytes() == 600);
  machine.skip(machine.applied().next());
  CHECK(machine.staged_bytes() == 0);
  CHECK(host.driver.apply(*entries.back()).replies.at(0).starts_with("apply failed"));
  Words replies;
  for (const auto& entry : entries) replies = host.driver.apply(*entry).replies;
  CHECK(replies == Words{integer(500)});
  CHECK(machine.staged_bytes() == 0);
}

TEST_CASE("a command that knows that it will be slow moves to the lane before it has worked", "[kv][pages]") {
  Host host;
  host.run({{lua("for i = 1, 20000 do redis.call('sadd', 'a', i) redis.call('sadd', 'b', -i) end")}});
  const Meter& meter = host.driver.machine().table().meter;
  const std::string value(3 * limits::kMiB, 'v');
  for (const Words& words : {Words{"SUNIONSTORE", "c", "a", "b"}, Words{"COPY", "a", "d"}, Words{"SET", "e", value}}) {
    CAPTURE(words[0]);
    const std::string entry = host.payload_of({{words}});
    const uint64_t before = meter.total();
    Collected done;
    host.driver.machine().apply(host.driver.machine().applied().next(), entry, done).value();
    CHECK(host.driver.machine().waits_for(Wait::kLane));
    CHECK(meter.total() - before < 10'000);
    host.apply(entry, done);
    CHECK(!done.replies.at(0).starts_with('-'));
  }
}

TEST_CASE("a large string does not count as a long entry, also after a restart", "[kv][pages]") {
  ColdHost host;
  host.call({"SET", "whole", std::string(5000, 'v')});
  host.call({"SET", "large", std::string(limits::kMiB, 'v')});
  const auto restarted = load(checkpoint_of(host.driver.machine())).value();
  CHECK(engine_of(*restarted).longest.value == limits::kMiB);
  CHECK(engine_of(*restarted).longest.entry == 5000);
}
