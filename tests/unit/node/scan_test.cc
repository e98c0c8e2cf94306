#include "core/service/routing/scan.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"
#include "tests/unit/kv/support.h"
#include "tests/unit/shard/support.h"

using namespace mneme;
using namespace mneme::node;

namespace {

using Words = std::vector<std::string>;

struct Answer {
  std::string cursor;
  std::vector<std::string> keys;
};

Answer parse(const std::string& reply) {
  const auto parsed = protocol::parse_reply(reply);
  REQUIRE(parsed);
  REQUIRE(parsed->elements.size() == 2);
  Answer answer{parsed->elements[0].text, {}};
  REQUIRE(std::stoull(answer.cursor) < uint64_t{1} << 53);
  for (const protocol::Reply& key : parsed->elements[1].elements) answer.keys.push_back(key.text);
  return answer;
}

// The keys of a cluster whose shards can be split during a scan.
struct Store {
  explicit Store(uint32_t shards) : map(shard::founded({.shards = shards})) {}

  kv::testing::Driver& table_of(std::string_view key) { return tables[map.owner_of(slot_of(key))]; }
  void set(const std::string& key) { table_of(key).run({"SET", key, ""}); }

  void split(GroupId group, uint16_t at) {
    shard::accept(map, shard::begin(map, group, {.kind = shard::ActionKind::kSplit, .at = at}));
    shard::accept(map, shard::advance(map, group));
    const GroupId child(map.next_ids().group.value - 1);
    const protocol::Reply keys = protocol::parse_reply(tables[group].read({"KEYS", "*"})).value();
    for (const protocol::Reply& key : keys.elements) {
      if (slot_of(key.text) < at) continue;
      tables[group].run({"DEL", key.text});
      tables[child].run({"SET", key.text, ""});
    }
  }

  // Returns the reply to a client's SCAN.
  std::string scan(Words words) {
    words.insert(words.begin(), "SCAN");
    const std::vector<std::string_view> args(words.begin(), words.end());
    std::string out;
    auto scan = Scan::open(args);
    if (!scan) {
      protocol::put_error(out, scan.error().message);
      return out;
    }
    asks = 0;
    while (const std::optional<Scan::Ask> ask = scan->next(map, covers)) {
      ++asks;
      std::string error;
      REQUIRE(kv::store_commands().check(ask->args, error, kv::Sender::kNode) == ask->spec);
      const std::string reply =
          tables[map.owner_of(ask->slot)].read({ask->args.begin(), ask->args.end()}, 0, kv::Sender::kNode);
      REQUIRE(scan->take(reply));
    }
    scan->answer(out);
    REQUIRE(protocol::reply_length(out) == out.size());
    return out;
  }

  shard::Map map;
  std::map<GroupId, kv::testing::Driver> tables;
  ShardFilter covers;
  size_t asks = 0;  // requests to shards during the last scan()
};

}  // namespace

TEST_CASE("a cursor keeps its slot and position, and fits into a double") {
  for (const ScanCursor cursor : {ScanCursor{0, 1}, ScanCursor{1, 0}, ScanCursor{kSlots - 1, kv::kScanPositions - 1}}) {
    CHECK(number_of(cursor) != 0);
    CHECK(number_of(cursor) < uint64_t{1} << 53);
    CHECK(parse_scan_cursor(std::to_string(number_of(cursor))).value() == cursor);
  }
  CHECK(kv::number_of({.slot = kSlots}) == 0);
  for (const char* zero : {"0", "", "+0", "-0", "00"}) CHECK(parse_scan_cursor(zero).value() == ScanCursor());
}

TEST_CASE("the random cursors of earlier releases do not pass as positions") {
  for (uint64_t nth = 1; nth <= 100'000; ++nth) {
    const auto cursor = parse_scan_cursor(std::to_string(mix(nth) >> 1));
    REQUIRE((cursor ? *cursor == ScanCursor() : cursor.error().message.starts_with("ERR invalid cursor: ")));
  }
}

TEST_CASE("pages are bounded if all keys have one hash tag and a long common prefix") {
  Store store(3);
  const std::string prefix = "{tag}" + std::string(20'000, 'p');
  for (int i = 0; i < 500; ++i) store.set(prefix + std::to_string(i));
  for (const auto& [count, most] : {std::pair<const char*, size_t>{"7", 7}, {"100000", 53}}) {  // 53 keys: 1 MiB
    std::multiset<std::string> seen;
    std::string cursor = "0";
    do {
      const Answer answer = parse(store.scan({cursor, "COUNT", count}));
      REQUIRE(answer.keys.size() <= most);
      for (const std::string& key : answer.keys) seen.insert(key.substr(prefix.size()));
      cursor = answer.cursor;
    } while (cursor != "0");
    CHECK(seen.size() == 500);
    CHECK(std::set(seen.begin(), seen.end()).size() == 500);
  }
}

TEST_CASE("a scan skips the shards that it does not cover, but finishes one that it has begun") {
  Store store(20);
  for (int i = 0; i < 400; ++i) store.set("k" + std::to_string(i));
  const GroupId group = store.map.owner_of(12'000);
  store.covers = [&](const shard::Shard& shard) { return shard.group() == group; };
  const Answer first = parse(store.scan({"0", "COUNT", "2"}));
  CHECK(store.asks == 1);
  store.covers = [](const shard::Shard&) { return false; };
  const Answer rest = parse(store.scan({first.cursor, "COUNT", "400"}));
  CHECK(rest.cursor == "0");
  CHECK(first.keys.size() + rest.keys.size() == store.tables[group].machine().table().totals().keys);
  CHECK(store.scan({"0"}) == "*2\r\n$1\r\n0\r\n*0\r\n");
  CHECK(store.scan({"0", "COUNT"}) == "-ERR syntax error\r\n");
}

TEST_CASE("shards are scanned one after the other, and several in one call if they have few keys") {
  Store store(3);
  const Answer empty = parse(store.scan({"0"}));
  CHECK(empty.cursor == "0");
  CHECK(empty.keys.empty());
  CHECK(store.asks == 3);
  // In slots 12182, 5061 and 4813: in the third shard and the first.
  for (const char* key : {"foo", "bar", "baz"}) store.set(key);
  const Answer all = parse(store.scan({"0"}));
  CHECK(all.cursor == "0");
  REQUIRE(std::ranges::is_permutation(all.keys, Words{"bar", "baz", "foo"}));
  CHECK(all.keys[2] == "foo");
  const Answer first = parse(store.scan({"0", "COUNT", "1"}));
  CHECK(first.keys == Words{all.keys[0]});
  CHECK(store.asks == 1);
  CHECK(parse(store.scan({first.cursor, "COUNT", "9"})).keys == Words{all.keys[1], "foo"});
  CHECK(parse(store.scan({"0", "MATCH", "*o*", "TYPE", "string"})).keys == Words{"foo"});
  CHECK(parse(store.scan({"0", "TYPE", "list"})).keys.empty());
}

TEST_CASE("one call sends a limited number of requests to shards") {
  Store store(20);
  std::string cursor = "0";
  size_t calls = 0;
  do {
    cursor = parse(store.scan({cursor})).cursor;
    CHECK(store.asks <= Tuning().scan_asks);
    ++calls;
  } while (cursor != "0");
  CHECK(calls == 3);
}

TEST_CASE("a number that is no cursor starts the scan again, and a cursor can be used twice") {
  Store store(2);
  for (int i = 0; i < 100; ++i) store.set("k" + std::to_string(i));
  const std::string first = store.scan({"0", "COUNT", "10"});
  const std::string cursor = parse(first).cursor;
  CHECK(parse(store.scan({"12345", "COUNT", "10"})).keys == parse(first).keys);
  CHECK(parse(store.scan({cursor, "COUNT", "10"})).keys == parse(store.scan({cursor, "COUNT", "10"})).keys);
  CHECK(store.scan({"x"}) == "-ERR invalid cursor\r\n");
}

TEST_CASE("a wrong option is refused, and the cursor stays valid") {
  Store store(2);
  for (int i = 0; i < 100; ++i) store.set("k" + std::to_string(i));
  const std::string cursor = parse(store.scan({"0", "COUNT", "10"})).cursor;
  CHECK(store.scan({cursor, "COUNT", "x"}) == "-ERR value is not an integer or out of range\r\n");
  CHECK(store.scan({cursor, "COUNT"}) == "-ERR syntax error\r\n");
  CHECK(parse(store.scan({cursor, "COUNT", "5"})).keys.size() == 5);
}

TEST_CASE("a malformed reply of a shard does not change the scan") {
  Store store(1);
  const std::vector<std::string_view> args{"SCAN", "0"};
  Scan scan = *Scan::open(args);
  REQUIRE(scan.next(store.map));
  for (const char* bad : {"", "*1\r\n_\r\n", "*2\r\n_\r\n", "*2\r\n_\r\n*1\r\n", "*2\r\n:1\r\n*0\r\n",
                          "*2\r\n$1\r\n7\r\n*2\r\n$1\r\nb\r\n:1\r\n", "*2\r\n$1\r\na\r\n*0\r\n",
                          "*2\r\n$1\r\n0\r\n*0\r\n", "*2\r\n$8\r\n67108864\r\n*0\r\n"}) {
    auto taken = scan.take(bad);
    REQUIRE(!taken);
    CHECK(taken.error().code == ErrorCode::kCorrupt);
  }
  REQUIRE(scan.next(store.map));
  REQUIRE(scan.take("*2\r\n_\r\n*1\r\n$1\r\na\r\n"));
  std::string out;
  scan.answer(out);
  CHECK(out == "*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n");
}

TEST_CASE("a scan returns every key that exists all the time, despite splits, writes and deletions") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    uint64_t state = seed;
    auto below = [&](uint64_t bound) { return mix(state += 0x9e3779b97f4a7c15u) % bound; };
    Store store(static_cast<uint32_t>(1 + below(5)));
    std::set<std::string> stay;
    for (uint64_t i = 0; i < 300; ++i) {
      const std::string key = i == 0 ? "" : "k" + std::to_string(below(10'000));
      stay.insert(key);
      store.set(key);
    }
    std::set<std::string> seen;
    std::string cursor = "0";
    int calls = 0;
    do {
      const Answer answer = parse(store.scan({cursor, "COUNT", std::to_string(1 + below(40))}));
      seen.insert(answer.keys.begin(), answer.keys.end());
      cursor = answer.cursor;
      if (below(2)) {
        auto owner = store.map.owner_of(static_cast<uint16_t>(below(kSlots)));
        const shard::SlotSet& slots = store.map.shard(owner)->slots;
        if (slots.size() > 1) store.split(owner, slots.nth(1 + below(slots.size() - 1)));
      }
      const std::string other = "other" + std::to_string(below(100));
      if (below(2))
        store.set(other);
      else
        store.table_of(other).run({"DEL", other});
      REQUIRE(++calls < 1000);
    } while (cursor != "0");
    INFO("seed " << seed);
    CHECK(std::includes(seen.begin(), seen.end(), stay.begin(), stay.end()));
  }
}
