// Tests the walk over a table by scan position, and mneme.page, which makes pages of it.
#include <fmt/format.h>

#include <set>

#include "core/protocol/reply_reader.h"
#include "tests/test.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

std::string page(Driver& d, Words words) {
  words.insert(words.begin(), "mneme.page");
  return d.read(words, d.now, Sender::kNode);
}

// Appends the keys from `from` on to `keys`, until `count` are there. Returns the next position.
uint32_t walk(Driver& d, uint32_t from, size_t count, Words& keys) {
  const protocol::Reply reply =
      protocol::parse_reply(page(d, {std::to_string(from), "0", "16384", "COUNT", std::to_string(count)})).value();
  for (const protocol::Reply& key : reply.elements.at(1).elements) keys.push_back(key.text);
  const std::string& text = reply.elements[0].text;
  const auto next = text.empty() ? kScanPositions : static_cast<uint32_t>(std::stoul(text));
  REQUIRE(next > from);
  return next;
}

void fill(Driver& d, const std::string& prefix, int count) {
  for (int i = 0; i < count; ++i) d.run({"SET", prefix + std::to_string(i), ""});
}

}  // namespace

TEST_CASE("a walk gives the same keys in the same order if it alternates between tables of different sizes") {
  Driver tables[3];
  for (int nth = 0; nth < 3; ++nth) {
    const int removed = nth * nth * 1700;
    fill(tables[nth], "removed", removed);
    fill(tables[nth], "k", 500);
    if (nth == 2) tables[nth].flush();
    for (int i = 0; i < removed; ++i) tables[nth].run({"DEL", "removed" + std::to_string(i)});
  }
  Words whole;
  CHECK(walk(tables[0], 0, 1000, whole) == kScanPositions);
  CHECK(std::set(whole.begin(), whole.end()).size() == 500);
  Words paged;
  for (uint32_t from = 0, call = 0; from < kScanPositions; ++call)
    from = walk(tables[call % 3], from, 1 + call % 4, paged);
  CHECK(paged == whole);
}

TEST_CASE("a walk does not stop between keys of the same position") {
  constexpr int kKeys = 60'000;  // about 27 pairs of them share a position
  Driver table;
  fill(table, "k", kKeys);
  table.flush();
  Words keys;
  int calls = 0;
  for (uint32_t from = 0; from < kScanPositions; ++calls) from = walk(table, from, 1, keys);
  CHECK(keys.size() == kKeys);
  CHECK(std::set(keys.begin(), keys.end()).size() == kKeys);
  CHECK(calls < kKeys);
}

TEST_CASE("a walk passes over deleted keys") {
  Driver d;
  fill(d, "k", 20'000);
  d.flush();
  for (int i = 1; i < 20'000; ++i) d.run({"DEL", "k" + std::to_string(i)});
  Words keys;
  CHECK(walk(d, 0, 10, keys) == kScanPositions);
  CHECK(keys == Words{"k0"});
}

TEST_CASE("scan positions never change, because clients hold them across upgrades") {
  Driver table;
  for (const char* key : {"foo", "bar", "baz"}) table.run({"SET", key, ""});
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
