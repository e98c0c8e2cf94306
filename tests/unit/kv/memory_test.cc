// Tests that tables and state machines free the memory of large values, commands and replies.
#include "core/kv/machine/prefetcher.h"
#include "tests/test.h"
#include "tests/unit/kv/heap.h"
#include "tests/unit/kv/support.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

constexpr int64_t kSlackBytes = 48'000;  // the allocator counts its caches as used

}  // namespace

TEST_CASE("a short value does not keep the memory of the long value that it replaces") {
  Driver d;
  const int64_t before = heap_bytes();
  d.run({"SET", "k", std::string(limits::kMiB, 'v')});
  d.run({"SET", "k", "v"});
  d.flush();
  CHECK(heap_bytes() - before < kSlackBytes);
}

TEST_CASE("the keys of a slot are evicted although the slot has lost parts during a round") {
  Tuning tuning;
  tuning.part_records = 4;
  Driver d(tuning);
  for (int i = 0; i < 64; ++i) d.run({"SET", fmt::format("{{a}}{}", i), "v"});
  d.flush();
  Table& table = d.machine().table();
  Evictor::Eviction eviction;
  REQUIRE(table.evictor.evict(eviction));  // the first part
  d.run({"FLUSHALL"});
  d.run({"SET", "{a}", "v"});
  d.flush();
  for (int round = 0; round < 4; ++round)
    while (table.evictor.evict(eviction)) continue;
  CHECK(table.contents.keys.resident_keys() == 0);
}

TEST_CASE("a cleared table frees its counts by slot") {
  Table table(new_engine());
  // Fills the history for WATCH, which has a fixed size, with keys of one slot.
  for (size_t i = 0; i < limits::kRememberedCreations; ++i) table.put(fmt::format("{{a}}{}", i), {});
  table.clear();
  table.journal.commit();
  while (table.cache()->tidy()) continue;

  const int64_t before = heap_bytes();
  for (int i = 0; i < 5000; ++i) table.put(std::to_string(i), {});
  table.journal.commit();
  table.clear();
  table.journal.commit();
  while (table.cache()->tidy()) continue;
  CHECK(heap_bytes() - before < kSlackBytes);
}

TEST_CASE("a state machine does not keep the memory of a long reply or of many arguments") {
  Driver d;
  d.run({"SET", "k", std::string(2 * limits::kMiB, 'v')});
  const int64_t before = heap_bytes();
  d.run({"GET", "k"});
  CHECK(heap_bytes() - before < kSlackBytes);
  d.run(Words(60'000, "DEL"));
  CHECK(heap_bytes() - before < kSlackBytes);
}

TEST_CASE("a prefetcher does not keep the memory of many arguments") {
  Table table(new_engine());
  for (int i = 0; i < 5000; ++i) table.put(std::to_string(i), {});
  const std::string payload = Batch().add(Words(60'000, "DEL")).finish();
  Prefetcher prefetcher;
  const int64_t before = heap_bytes();
  prefetcher.add(table, payload);
  prefetcher.finish();
  CHECK(heap_bytes() - before < kSlackBytes);
}

TEST_CASE("a unit that writes a key many times holds only its first and last value") {
  Table table(new_engine());
  const std::string first(100'000, 'a');
  table.put("k", {Kind::kString, first, 0});
  table.journal.commit();
  const size_t before = table.cache()->bytes();
  for (size_t i = 1; i <= 50; ++i) table.put("k", {Kind::kString, std::string(100'000 + i, 'b'), 0});
  CHECK(table.cache()->bytes() < before + 101'000);
  table.journal.undo();
  CHECK(table.find("k").value().bytes == first);
  CHECK(table.cache()->bytes() == before);
}

TEST_CASE("a transaction runs no more listings than its reply can hold") {
  Driver d;
  for (int i = 0; i < 5; ++i) d.run({"SET", std::to_string(i), std::string(8 * limits::kMiB, 'v')});
  const std::string payload = d.batch().transaction(std::vector<Words>(10, {"RANGE", "", ""})).finish();
  Collected early;
  REQUIRE(d.machine().apply(d.machine().applied().next(), payload, early));
  run_jobs(*d.machine().waiting(), d.machine());
  CHECK(d.machine().waiting()->listed.size() == 2);
  const Words replies = d.apply(payload).replies;
  CHECK(replies.at(1).size() > 40 * limits::kMiB);
  CHECK(replies.at(2).starts_with("-ERR reply exceeds"));
}
