// A node whose new address only some of its peers know.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("a node that has missed a change of address learns it from the moved node", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    auto kill = [&](uint64_t node) { cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); }); };
    REQUIRE(cluster.serves());
    for (const uint64_t node : {1, 3, 4}) kill(node);
    cluster.config(3).listen = cluster.config(3).advertise = {"n3", 6400};
    cluster.in_world([&] { cluster.boot(3); });
    REQUIRE(cluster.within(30, [&] { return cluster.map(2).dump().contains("n3:6400"); }));
    cluster.sleep(3s);  // until n3 has this map too

    kill(2);
    cluster.in_world([&] { cluster.boot(1); });
    CHECK(cluster.within(2, [&] {
      const auto reply = cluster.try_to_ask(1, {"SET", "k", "v"});
      return reply && reply->text == "OK";
    }));
  });
}

TEST_CASE("a moved node reaches a member of the meta group that its map does not show as one", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    auto kill = [&](uint64_t node) { cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); }); };
    REQUIRE(cluster.serves());
    cluster.sleep(3s);  // until n3 has saved a map with n4
    kill(3);
    REQUIRE(cluster.within(60, [&] {
      const auto reply = cluster.try_to_ask(2, {"MNEME.MOVE", "1", "FROM", "1", "TO", "4"});
      return reply && reply->integer > 0;
    }));
    cluster.sleep(10s);  // until the move has ended

    for (const uint64_t node : {1, 2}) kill(node);
    cluster.config(3).listen = cluster.config(3).advertise = {"n3", 6400};
    cluster.in_world([&] { cluster.boot(3); });
    CHECK(cluster.within(60, [&] { return cluster.map(4).dump().contains("n3:6400"); }));
  });
}
