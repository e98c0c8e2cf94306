// Tests the first start of a cluster whose founders cannot all reach each other.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("a founder that never hears from another founder learns its incarnation from a member", "[node]") {
  sim::MachineOptions slow_start;  // so that no node connects before the link is cut
  slow_start.disk.sync_ns = 20 * sim::kMillisecond;
  Cluster cluster([](Config&) {}, slow_start);
  cluster.run([&] {
    cluster.in_world([&] {
      cluster.world().network().block(1, 3, 1'000'000 * sim::kMillisecond);
      cluster.world().network().block(3, 1, 1'000'000 * sim::kMillisecond);
    });
    REQUIRE(cluster.within(10, [&] { return !cluster.replica(2, 2).is_null(); }));
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kPowerLoss); });
    CHECK(cluster.within(20, [&] { return cluster.ask(1, {"SET", "k", "v"}).text == "OK"; }));
  });
}
