// Tests that a node whose data directory was put back from an older copy is noticed, and no other node.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("peers notice an older copy of a data directory, also after their own restart", "[node]") {
  const bool puts_back = GENERATE(false, true);
  const bool peers_restart = GENERATE(false, true);
  CAPTURE(puts_back, peers_restart);
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] { cluster.machine(2).disk().take_copy(); });
    for (const char* key : {"a", "b", "c", "d"}) REQUIRE(cluster.ask(1, {"SET", key, "new"}).text == "OK");
    cluster.sleep(1s);
    cluster.in_world([&] { cluster.machine(2).crash(sim::CrashKind::kPowerLoss); });
    cluster.sleep(3s);
    for (uint64_t n = 1; n <= Cluster::kNodes && peers_restart; ++n)
      cluster.in_world([&] { cluster.machine(n).crash(sim::CrashKind::kPowerLoss); });
    cluster.sleep(1s);
    cluster.in_world([&] {
      if (puts_back) cluster.machine(2).disk().restore_copy();
      for (uint64_t n = 1; n <= Cluster::kNodes; ++n)
        if (!cluster.machine(n).running()) cluster.boot(n);
    });
    cluster.sleep(5s);
    for (uint64_t n = 1; n <= Cluster::kNodes; ++n) CHECK(cluster.status(n)["older_copy"] == (puts_back && n == 2));
  });
}
