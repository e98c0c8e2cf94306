// Tests the first start of a cluster whose founders cannot all reach each other, or disagree.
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

TEST_CASE("founders with different settings found nothing, and succeed when these are corrected", "[node]") {
  const uint64_t odd = GENERATE(1, 3);
  const int setting = GENERATE(0, 1, 2);
  CAPTURE(odd, setting);
  Cluster cluster;
  Config& config = cluster.config(odd);
  const Config right = config;
  if (setting == 0) config.shards = 1;
  if (setting == 1) config.replication_factor = 2;
  if (setting == 2) config.cluster.erase(config.cluster.begin() + 1);
  cluster.expects_errors = true;
  cluster.run([&] {
    cluster.sleep(10s);
    REQUIRE(!cluster.errors.empty());
    for (const std::string& error : cluster.errors) CHECK(error.contains("--cluster"));
    for (const uint64_t node : {1, 2, 3}) {
      CHECK(cluster.replica(node, 2).is_null());
      cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); });
    }
    cluster.sleep(1s);
    config = right;
    cluster.expects_errors = false;
    for (const uint64_t node : {1, 2, 3}) cluster.in_world([&] { cluster.boot(node); });
    CHECK(cluster.serves());
  });
}

TEST_CASE("founders that have met different directories of a third one do not form a majority", "[node]") {
  // Machines 3 and 4 both run node 3. Node 1 meets only the first, and node 2 only the second.
  sim::MachineOptions slow_start;
  slow_start.disk.sync_ns = 20 * sim::kMillisecond;
  Cluster cluster([](Config&) {}, slow_start);
  cluster.config(2).cluster[2].address.host = "n4";
  cluster.config(4) = cluster.config(2);
  cluster.config(4).id = NodeId(3);
  cluster.config(4).listen.host = "n4";
  cluster.expects_errors = true;
  cluster.run([&] {
    cluster.in_world([&] {
      cluster.cut(1, 4);
      cluster.cut(2, 3);
      for (const uint64_t node : {3, 4}) cluster.machine(node).crash(sim::CrashKind::kKill);
    });
    cluster.sleep(2500ms);  // nodes 1 and 2 connect to each other meanwhile
    for (const uint64_t node : {3, 4}) cluster.in_world([&] { cluster.boot(node); });
    // A node that hears of the other's cluster in time ends instead of founding its own.
    REQUIRE(cluster.within(10, [&] { return !cluster.replica(1, 2).is_null() || !cluster.replica(2, 2).is_null(); }));
    for (const uint64_t node : {3, 4}) cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); });
    cluster.sleep(10s);
    for (const uint64_t node : {1, 2})
      CHECK(cluster.try_to_ask(node, {"SET", "k", "v"}).value_or(Reply()).text != "OK");
  });
}
