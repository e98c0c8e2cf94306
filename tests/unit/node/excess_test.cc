// Tests of how much a cluster must evict, and of the times of use by which it chooses.
#include "core/service/upkeep/eviction/excess.h"

#include <map>

#include "core/base/hash.h"
#include "core/kv/table/uses/access_times.h"
#include "core/service/upkeep/eviction/distant_nodes.h"
#include "core/store/limits.h"
#include "tests/unit/shard/support.h"

using namespace mneme;

namespace {

shard::Map map_with_bound(uint64_t max_data) {
  shard::Map map = shard::founded({.nodes = 3, .shards = 2});
  shard::accept(map, shard::RaiseClusterVersion{first_version_with(&Rules::eviction)});
  REQUIRE(map.apply(shard::SetEviction{0, shard::EvictionPolicy::kAllLru, max_data}));
  return map;
}

}  // namespace

TEST_CASE("only the sum of unequal shards counts against max-data", "[eviction]") {
  const node::DataSizes sizes{.shards = {{GroupId(2), {900}}, {GroupId(3), {50}}}};
  CHECK(node::excess_of(map_with_bound(1000), sizes).bytes == 0);
  const node::Excess excess = node::excess_of(map_with_bound(800), sizes);
  CHECK(excess.bytes == 150);
  CHECK(excess.shards.size() == 2);
}

TEST_CASE("crowded disks cause eviction only if a majority has them", "[eviction]") {
  node::DataSizes sizes{.shards = {{GroupId(2), {1000}}}};
  CHECK(node::DiskUse{.live = 1000, .room = 3000}.crowding() == 0);
  sizes.crowding[NodeId(1)] = node::DiskUse{.live = 1000, .room = 0}.crowding();
  CHECK(node::excess_of(map_with_bound(0), sizes).bytes == 0);
  sizes.crowding[NodeId(3)] = node::DiskUse{.live = 1000, .room = 2400}.crowding();
  CHECK(node::excess_of(map_with_bound(0), sizes).bytes == 200);
}

TEST_CASE("a node remembers recent uses among many older ones, within its memory", "[eviction]") {
  constexpr uint64_t kKeys = 100'000;
  kv::AccessTimes times;
  times.set_bound(kKeys, 64 * limits::kKiB);
  for (uint64_t key = 0; key < kKeys; ++key) {
    times.set_time(Instant{} + 1ms * key);
    times.note(mix(key), /*counts=*/true);
  }
  CHECK(times.bytes() == 64 * limits::kKiB);
  times.note(mix(kKeys - 1), /*counts=*/true);
  times.note(mix(kKeys - 1), /*counts=*/false);
  CHECK(times.find(mix(kKeys - 1)) == kv::KeyUse{0, 2});
  CHECK(times.find(mix(kKeys - 101)) == kv::KeyUse{10, 1});
  CHECK(times.find(mix(1)) == kv::KeyUse());
  CHECK(times.least_idle_ticks(mix(1)) > 100);
  times.set_bound(kKeys, 8 * limits::kKiB);
  CHECK(times.bytes() == 8 * limits::kKiB);
  CHECK(times.find(mix(kKeys - 1)) == kv::KeyUse{0, 2});
}

TEST_CASE("no idle time is longer than the true one, however the table grows and shrinks", "[eviction]") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    kv::AccessTimes times;
    std::map<uint64_t, uint32_t> used_at;
    uint32_t tick = UINT32_MAX - 5000;  // wraps around
    for (uint64_t step = 0; step < 20'000; ++step) {
      const uint64_t bits = mix(seed << 32 | step);
      tick += bits % 2;
      times.set_time(Instant{} + kv::AccessTimes::kTick * tick);
      if (step % 2000 == 0) times.set_bound(used_at.size(), (4 * limits::kKiB) << (bits >> 8) % 6);
      const uint64_t hash = mix(1 + (bits >> 16) % 5000);
      if ((bits >> 48) % 8 == 0) {
        times.forget(hash);
        used_at.erase(hash);
      } else {
        times.note(hash, /*counts=*/true);
        used_at[hash] = tick;
      }
    }
    for (const auto& [hash, at] : used_at) {
      const kv::KeyUse use = times.find(hash);
      REQUIRE((use.is_known() ? use.idle_ticks == tick - at : times.least_idle_ticks(hash) <= tick - at));
    }
  }
}

TEST_CASE("keys that come and go take no room from those that stay", "[eviction]") {
  kv::AccessTimes times;
  times.set_bound(0, SIZE_MAX);
  times.note(mix(1), /*counts=*/true);
  times.set_time(Instant{} + 1s);
  for (uint64_t key = 2; key < 100'000; ++key) {
    times.note(mix(key), /*counts=*/true);
    times.forget(mix(key));
  }
  CHECK(times.find(mix(1)) == kv::KeyUse{100, 1});
  CHECK(times.bytes() == 4 * limits::kKiB);
}

TEST_CASE("the frequency rises as Valkey's counter does on average", "[eviction]") {
  CHECK(kv::frequency_after(0) == 5);
  CHECK(kv::frequency_after(1) == 6);
  CHECK(kv::frequency_after(105) == 10);
  CHECK(kv::frequency_after(1000) == 19);
  for (uint8_t frequency = 5; frequency < 120; ++frequency)
    CHECK(kv::frequency_after(kv::count_for_frequency(frequency)) == frequency);
}

TEST_CASE("a disk loses capacity only after half a minute, and then slowly", "[eviction]") {
  node::LastingCapacity capacity(1s);
  const auto at = [&](int second, uint64_t bytes) { return capacity.note(bytes, Instant{} + 1s * second); };
  CHECK(at(0, 100'000) == 100'000);
  for (int second = 1; second < 30; ++second) CHECK(at(second, 10'000) == 100'000);
  CHECK(at(30, 100'000) == 100'000);
  CHECK(at(59, 10'000) == 100'000);
  const uint64_t later = at(69, 10'000);
  CHECK((later > 90'000 && later < 91'000));
  CHECK(at(600, 10'000) == 10'000);
  CHECK(at(601, 50'000) == 50'000);
}

TEST_CASE("a node is distant after three late answers in a row, until it is timed again", "[eviction]") {
  const NodeId near(2), far(3);
  node::DistantNodes distant(1s);
  const Instant now{};
  for (const Duration taken : {80ms, 80ms, 1ms, 80ms, 80ms}) distant.note({{near, 1ms}, {far, taken}}, now);
  CHECK_FALSE(distant.has(far, now));
  distant.note({{near, 1ms}, {far, 80ms}}, now);
  CHECK(distant.has(far, now + 9s));
  CHECK_FALSE(distant.has(near, now));
  CHECK_FALSE(distant.has(far, now + 10s));
  distant.note({{near, 70ms}, {far, 80ms}}, now);  // The asking node itself is far away.
  CHECK_FALSE(distant.has(far, now));
}
