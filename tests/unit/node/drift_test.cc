// Tests that a time to live holds although the nodes' clocks have drifted apart.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("the first key after a long idle time lives as long as it should, if followers have fast clocks", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    for (const uint64_t node : cluster.holders(1, 2))
      if (node != leader) cluster.in_world([&] { cluster.machine(node).set_drift(30'000); });
    cluster.sleep(200s);  // the followers gain 6 s
    REQUIRE(cluster.ask(leader, {"SET", "lock", "mine", "PX", "3000"}).text == "OK");
    cluster.sleep(2s);
    CHECK(cluster.ask(leader, {"GET", "lock"}).text == "mine");
    cluster.sleep(2s);
    CHECK(cluster.ask(leader, {"EXISTS", "lock"}).integer == 0);
  });
}
