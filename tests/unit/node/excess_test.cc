// Tests of how much a cluster must evict, and of the times of use by which it chooses.
#include "core/service/upkeep/eviction/excess.h"

#include "core/base/hash.h"
#include "core/kv/table/access_times.h"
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
  times.reserve(kKeys, 64 * limits::kKiB);
  CHECK(times.bytes() <= 64 * limits::kKiB);
  for (uint64_t key = 0; key < kKeys; ++key) {
    times.set_time(Instant{} + 1ms * key);
    times.note(mix(key));
  }
  times.note(mix(kKeys - 1));
  CHECK(times.find(mix(kKeys - 1)) == kv::KeyUse{0, 2});
  CHECK(times.find(mix(kKeys - 101)) == kv::KeyUse{10, 1});
  CHECK(times.find(mix(1)) == kv::KeyUse());
}
