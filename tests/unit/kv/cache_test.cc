// Tests that nothing a client or another replica can see depends on which keys are in memory and which in files.
#include "core/kv/table/cache.h"

#include "tests/test.h"
#include "tests/unit/forms.h"
#include "tests/unit/kv/stream.h"

using namespace mneme;
using namespace mneme::kv;
using namespace mneme::kv::testing;

namespace {

// Two replicas of a shard: one keeps everything in memory, the other flushes, compacts, evicts and restarts at random.
class TwoReplicas {
 public:
  explicit TwoReplicas(uint64_t seed) : random_(seed), stream_(seed), small_(tuning_) {}

  void step() {
    const std::string payload = stream_.next();
    const Collected expected = large_.apply(payload);
    const Collected collected = small_.apply(payload);
    REQUIRE(collected.replies == expected.replies);
    REQUIRE(collected.outcomes == expected.outcomes);
    REQUIRE(small_.machine().digest() == large_.machine().digest());
    REQUIRE(small_.engine().pinned_keys() == 0);
    stream_.note(expected);
    if (random_.one_in(6)) small_.flush();
    if (random_.one_in(2)) small_.compact();
    if (random_.one_in(100)) restart();
  }

  // Continues with one half of the shard.
  void split(bool keeps_child) {
    for (Driver* d : {&large_, &small_}) {
      const ShardState& shard = d->machine().shard();
      const SplitRequest request{shard.epoch, middle_slot(d->machine().table().contents.keys, shard.slots).value(),
                                 GroupId(9), shard::OperationId(5), "a configuration"};
      Collected collected = d->apply(Batch(0, shard.epoch).add(split_command(request)).finish());
      REQUIRE(collected.splits.size() == 1);
      if (keeps_child) d->replace(std::move(collected.splits[0].second));
    }
    stream_.epoch = large_.machine().shard().epoch;
  }

  void compare() {
    CHECK(verify(small_.machine()));
    CHECK((stored_keys(small_.machine()) == stored_keys(large_.machine())));
    CHECK(small_.machine().bytes_used() == large_.machine().bytes_used());
    for (const Words& words : std::vector<Words>{{"RANGE", "", ""}, {"DBSIZE"}, {"HGETALL", "{h}0"}, {"GET", "k1"}})
      CHECK((small_.read(words) == large_.read(words)));
  }

  uint64_t loaded_keys() { return loaded_keys_ + small_.engine().counts.loaded_keys; }

 private:
  Tuning draw_tuning() {
    Tuning tuning = tiny_tuning();
    tuning.cache_bytes = random_.one_in(2) ? 1 : random_.below(20'000);
    tuning.block_bytes = 1 + random_.below(500);
    tuning.sealed_changes = 1 + random_.below(30);
    tuning.expiry_window = 1 + random_.below(4);
    return tuning;
  }
  void restart() {
    loaded_keys_ = loaded_keys();
    small_.replace(load(checkpoint_of(small_.machine()), draw_tuning()).value());
    if (random_.one_in(2)) warm_up(small_.machine().table(), small_.engine().pace, [] { return true; }).value();
  }

  SplitMix random_;
  Stream stream_;
  Tuning tuning_ = draw_tuning();
  Driver large_{Tuning{.packed_fields = tuning_.packed_fields}};
  Driver small_;
  uint64_t loaded_keys_ = 0;
};

bool is_in_memory(Driver& d, std::string_view key) {
  return d.machine().table().contents.keys.record_of(HashedKey(key, 0, {})) != nullptr;
}

// Loads the key while `meanwhile` runs during the reads of the files.
void load_during(Driver& d, const std::string& key, Need need, const std::function<void()>& meanwhile) {
  REQUIRE(!is_in_memory(d, key));
  Demand demand(d.machine().table().cache());
  demand.want(Miss{key, need});
  bool has_run = false;
  d.engine().disk.on_io = [&] {
    if (has_run) return;
    has_run = true;
    meanwhile();
  };
  for (Demand::Job& job : demand.take_jobs()) REQUIRE(demand.run(job, d.machine().table(), d.engine().pace));
  d.engine().disk.on_io = nullptr;
  REQUIRE(has_run);
}

}  // namespace

TEST_CASE("replicas with different caches, bounds and flush times give equal replies and digests") {
  for (uint64_t seed = 1; seed <= quick_or_full(4, 16); ++seed) {
    INFO("seed " << seed);
    TwoReplicas replicas(seed);
    for (int entry = 1; entry <= 900; ++entry) {
      replicas.step();
      if (entry == 600 || entry == 800) replicas.split(seed % 2 == 0);
      if (entry % 100 == 0) replicas.compare();
    }
    CHECK(replicas.loaded_keys() > 0);
  }
}

TEST_CASE("a transaction that misses a key leaves nothing behind, and then runs once") {
  Driver d(tiny_tuning());
  d.run({"SET", "cold", "41"});
  d.flush();
  d.run({"MSET", "n", "1", "deleted", "v", "expires", "v", "renamed", "v"});
  d.run({"HSET", "large", "a", "1", "b", "2", "c", "3", "d", "4"});
  d.run({"HSET", "packed", "a", "1"});
  REQUIRE(!is_in_memory(d, "cold"));
  const Table& table = d.machine().table();
  const Totals totals = table.totals();
  const Words keys = stored_keys(d.machine());

  const std::string payload = d.batch()
                                  .transaction({{"INCR", "n"},
                                                {"DEL", "deleted"},
                                                {"PEXPIRE", "expires", "100"},
                                                {"RENAME", "renamed", "n"},
                                                {"HINCRBY", "large", "a", "10"},
                                                {"HDEL", "large", "b"},
                                                {"HSET", "large", "e", "5"},
                                                {"HSET", "packed", "b", "2", "c", "3", "d", "4"},
                                                {"INCR", "cold"}})
                                  .finish();
  Collected early;
  REQUIRE(d.machine().apply(d.machine().applied().next(), payload, early));
  REQUIRE(d.machine().waiting());
  CHECK(early.replies.empty());
  CHECK((table.totals() == totals));
  CHECK(table.contents.expiries.first_ms() == INT64_MAX);
  CHECK(stored_keys(d.machine()) == keys);
  CHECK(verify(d.machine()));

  CHECK(d.apply(payload).replies ==
        Words{integer(2), integer(1), integer(1), kOk, integer(11), integer(1), integer(1), integer(3), integer(42)});
  CHECK(load(checkpoint_of(d.machine())));
}

TEST_CASE("FLUSHALL is undone while a later command of its transaction waits for a listing") {
  Driver d(tiny_tuning());
  d.run({"MSET", "a", "1", "b", "2"});
  d.flush();
  const Words keys = stored_keys(d.machine());
  const std::string payload = d.batch().transaction({{"DBSIZE"}, {"FLUSHALL"}, {"INCR", "a"}, {"KEYS", "*"}}).finish();
  Collected early;
  REQUIRE(d.machine().apply(d.machine().applied().next(), payload, early));
  REQUIRE(d.machine().waiting());
  CHECK(stored_keys(d.machine()) == keys);
  CHECK(d.apply(payload).replies == Words{integer(2), kOk, integer(1), "*1\r\n" + bulk("a")});
}

TEST_CASE("a flush under writes holds the state at exactly one index, and the later writes stay in memory") {
  Driver d({.cache_bytes = 1, .block_bytes = 64, .file_bytes = 200, .sealed_changes = 1});
  for (int i = 0; i < 50; ++i) d.run({"INCR", "n" + std::to_string(i)});
  int64_t rounds = 1;
  d.engine().disk.on_io = [&] {
    ++rounds;
    for (int i = 0; i < 50; ++i) d.run({"INCR", "n" + std::to_string(i)});
  };
  const Saved saved = checkpoint_of(d.machine());
  d.engine().disk.on_io = nullptr;
  d.engine().tidy_fully();
  REQUIRE(rounds > 5);

  Driver restored(load(saved).value());
  CHECK(restored.machine().applied() == LogIndex(50));
  for (int i = 0; i < 50; ++i) {
    CHECK(restored.read({"GET", "n" + std::to_string(i)}) == bulk("1"));
    CHECK(d.read({"GET", "n" + std::to_string(i)}) == bulk(std::to_string(rounds)));
  }
}

TEST_CASE("a load that began before a write does not bring the old value back") {
  const Words write = GENERATE(Words{"SET", "k", "new"}, Words{"DEL", "k"}, Words{"FLUSHALL"});
  const bool is_flushed = GENERATE(false, true);
  INFO(write[0] << (is_flushed ? ", flushed" : ""));
  Driver d({.cache_bytes = 1});
  // The second key keeps the slot from being wholly in memory.
  d.run({"MSET", "k", "old", "{k}cold", "v"});
  d.flush();
  load_during(d, "k", Need::kValue, [&] {
    d.run(write);
    if (write[0] == "FLUSHALL") d.run({"SET", "{k}cold", "v"});
    if (is_flushed) d.flush();
  });
  CHECK(d.read({"GET", "k"}) == (write[0] == "SET" ? bulk("new") : kNull));
  CHECK(verify(d.machine()));
}

TEST_CASE("a load of a large hash that began before a write does not bring the old fields back") {
  Driver d({.cache_bytes = 1, .packed_fields = 1});
  d.run({"HSET", "h", "a", "old", "b", "old"});
  d.flush();
  load_during(d, "h", Need::kElements, [&] {
    d.run({"HSET", "h", "a", "new"});
    d.flush();
  });
  CHECK(d.read({"HGET", "h", "a"}) == bulk("new"));
}

TEST_CASE("a cache stays within its limit with twenty times as much data") {
  constexpr size_t kLimit = 100'000;
  Driver d({.cache_bytes = kLimit});
  for (int i = 0; i < 2000; ++i) {
    d.run({"SET", "k" + std::to_string(i), std::string(1000, static_cast<char>('a' + i % 26))});
    if (i % 20 == 19) d.flush();
    d.compact();
  }
  size_t peak = 0;
  for (int i = 0; i < 2000; ++i) {
    REQUIRE((d.read({"GET", "k" + std::to_string(i)}) == bulk(std::string(1000, static_cast<char>('a' + i % 26)))));
    peak = std::max(peak, d.engine().bytes());
  }
  CHECK(peak <= kLimit);
  CHECK(d.machine().table().contents.keys.resident_keys() > 0);
}

TEST_CASE("a damaged file makes the load of a key fail, and the key does not count as absent") {
  Driver d({.cache_bytes = 1});
  d.run({"SET", "k", "v"});
  d.flush();
  d.engine().disk.contents.begin()->second->front() ^= 1;
  Collected collected;
  for (int attempt = 0; attempt < 2; ++attempt) {
    REQUIRE(d.machine().apply(LogIndex(2), d.batch().add({"SETNX", "k", "w"}).finish(), collected));
    REQUIRE(d.machine().waiting());
    Demand& demand = *d.machine().waiting();
    const auto loaded = demand.run(demand.take_jobs().at(0), d.machine().table(), d.engine().pace);
    REQUIRE(!loaded);
    CHECK(loaded.error().code == ErrorCode::kCorrupt);
  }
  CHECK(collected.replies.empty());
}
