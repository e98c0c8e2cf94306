// Tests a shard that grows while nothing else changes, so the shard map gets no new version.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// Waits until the planner has nothing left to do, and then writes 3 MiB.
void grow_in_a_quiet_cluster(Cluster& cluster) {
  REQUIRE(cluster.serves());
  cluster.sleep(20s);
  const std::string value(64 * limits::kKiB, 'v');
  for (int key = 0; key < 48; ++key) REQUIRE(cluster.ask(1, {"SET", std::to_string(key), value}).text == "OK");
  cluster.sleep(40s);
}

}  // namespace

TEST_CASE("a shard that grows beyond the limit is split, unless it is the only one", "[node]") {
  const uint32_t shards = GENERATE(1u, 2u);
  Cluster cluster([&](Config& config) {
    config.shards = shards;
    config.balance = true;
    config.split_bytes = limits::kMiB;
  });
  cluster.run([&] {
    grow_in_a_quiet_cluster(cluster);
    CHECK((cluster.map(1)["shards"].size() > shards + 1) == (shards > 1));
  });
}

TEST_CASE("the new size of a shard is not reported again and again", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    grow_in_a_quiet_cluster(cluster);
    const uint64_t last = cluster.replica(1, 1)["log_last"];
    cluster.sleep(40s);
    CHECK(cluster.replica(1, 1)["log_last"] == last);
  });
}

TEST_CASE("a new leader does not report the writes of earlier terms as load", "[node]") {
  Cluster cluster([](Config& config) {
    config.shards = 2;  // the key k is in the first
    config.balance = true;
    config.split_writes_per_second = 120;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    for (int write = 0; write < 3000; ++write, cluster.sleep(12ms)) cluster.ask(1, {"SET", "k", "v"});
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    cluster.in_world([&] { cluster.machine(leader).crash(sim::CrashKind::kKill); });
    cluster.sleep(40s);
    CHECK(cluster.map(leader % 4 + 1)["shards"].size() == 3);
  });
}
