// Tests the walk over a table by scan position, and mneme.page, which makes pages of it.
#include <fmt/format.h>

#include <set>

#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// Appends the keys from `from` on to `keys`, until `count` are there. Returns the next position.
uint32_t walk(const Table& table, uint32_t from, size_t count, Words& keys) {
  const uint32_t next = table.visit_positions(from, [&, end = keys.size() + count](std::string_view key, const Value&) {
    keys.emplace_back(key);
    return keys.size() < end;
  });
  REQUIRE(next > from);
  return next;
}

void fill(Table& table, const std::string& prefix, int count) {
  for (int i = 0; i < count; ++i) table.put(prefix + std::to_string(i), {});
}

std::string page(Driver& d, Words words) {
  words.insert(words.begin(), "mneme.page");
  const auto args = views(words);
  std::string out;
  const CommandSpec* spec = store_commands().check(args, out, Sender::kNode);
  if (spec != nullptr) d.due = d.machine().read(*spec, args, {.now_ms = d.now}, out);
  return out;
}

}  // namespace

TEST_CASE("a walk gives the same keys in the same order if it alternates between tables of different sizes") {
  Table tables[3];
  for (int nth = 0; nth < 3; ++nth) {
    const int removed = nth * nth * 1700;
    fill(tables[nth], "removed", removed);
    fill(tables[nth], "k", 500);
    for (int i = 0; i < removed; ++i) tables[nth].erase("removed" + std::to_string(i));
  }
  Words whole;
  CHECK(walk(tables[0], 0, 1000, whole) == kScanPositions);
  CHECK(std::set(whole.begin(), whole.end()).size() == 500);
  Words pieces;
  for (uint32_t from = 0, call = 0; from < kScanPositions; ++call)
    from = walk(tables[call % 3], from, 1 + call % 4, pieces);
  CHECK(pieces == whole);
}

TEST_CASE("a walk does not stop between keys of the same position") {
  constexpr int kKeys = 60'000;  // about 27 pairs of them share a position
  Table table;
  fill(table, "k", kKeys);
  Words keys;
  int calls = 0;
  for (uint32_t from = 0; from < kScanPositions; ++calls) from = walk(table, from, 1, keys);
  CHECK(keys.size() == kKeys);
  CHECK(std::set(keys.begin(), keys.end()).size() == kKeys);
  CHECK(calls < kKeys);
}

TEST_CASE("a walk looks at a bounded number of empty buckets") {
  Table table;
  fill(table, "k", 200'000);
  for (int i = 1; i < 200'000; ++i) table.erase("k" + std::to_string(i));
  Words keys;
  int calls = 0;
  for (uint32_t from = 0; from < kScanPositions; ++calls) from = walk(table, from, 10, keys);
  CHECK(keys == Words{"k0"});
  CHECK(calls == 4);
}

TEST_CASE("scan positions never change, because clients hold them across upgrades") {
  Table table;
  for (const char* key : {"foo", "bar", "baz"}) table.put(key, {});
  Words keys;
  const uint32_t second = walk(table, 0, 1, keys);
  const uint32_t third = walk(table, second, 1, keys);
  CHECK(fmt::format("{} {} {} {}", keys[0], second, keys[1], third) == "bar 34293835 baz 64962748");
}

TEST_CASE("mneme.page returns the matching keys of a range of slots, and omits expired keys") {
  Driver d;
  const std::string last = "*2\r\n_\r\n";
  CHECK(page(d, {"0", "0", "16384"}) == last + "*0\r\n");
  // Slots: bar 5061, baz 4813, foo 12182.
  for (const char* key : {"bar", "baz"}) d.run({"SET", key, "v"});
  d.run({"SET", "foo", "v", "PX", "10"});
  CHECK(page(d, {"0", "4813", "5061"}) == last + "*1\r\n" + bulk("baz"));
  CHECK(page(d, {"0", "0", "16384", "MATCH", "f*"}) == last + "*1\r\n" + bulk("foo"));
  CHECK(page(d, {"0", "0", "16384", "TYPE", "list"}) == last + "*0\r\n");
  CHECK(!d.due);
  d.now += 20;
  page(d, {"0", "0", "16384"});
  CHECK(d.due);
  d.run({"DEL", "bar"});
  CHECK(page(d, {"0", "0", "16384"}) == last + "*1\r\n" + bulk("baz"));
}

TEST_CASE("mneme.page refuses malformed arguments") {
  Driver d;
  for (const std::string& position : Words{"", "-1", "x", std::to_string(kScanPositions)})
    CHECK(page(d, {position, "0", "5"}) == error("ERR value is not an integer or out of range"));
  CHECK(page(d, {"0", "0", "16385"}) == error("ERR Invalid slot"));
  CHECK(page(d, {"0", "0", "5", "COUNT"}) == error("ERR syntax error"));
}
