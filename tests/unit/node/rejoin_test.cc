// Tests nodes that restart with outdated information about each other. The map on a node's disk may be older than the
// configuration in the meta group's log, and no newer map is available until that group has a leader.
#include "core/store/probes.h"
#include "sim/world/machine.h"
#include "tests/test.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("after a power loss, nodes know a new member from the meta group's log, although their maps lack it",
          "[node]") {
  Cluster cluster;
  cluster.run([&] {
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kKill); });
    auto knows = [&](uint64_t node, size_t nodes) {
      const auto reply = cluster.try_to_ask(node, {"MNEME.MAP"});
      return reply && reply->kind == Reply::Kind::kBulk && Json::parse(reply->text)["nodes"].size() == nodes;
    };
    auto leads = [&](uint64_t group) { return cluster.shard(1, group)["leader"] != 0; };
    REQUIRE(cluster.within(30, [&] { return knows(1, 3) && leads(1); }));
    cluster.sleep(5s);
    // From here on nodes 1 to 3 cannot save their maps.
    cluster.in_world([&] {
      for (uint64_t n = 1; n <= 3; ++n) cluster.machine(n).disk().failures.full = true;
      cluster.boot(4);
    });
    REQUIRE(cluster.serves());
    REQUIRE(cluster.outcome(1, cluster.begin(1, {"MNEME.MOVE", "1", "FROM", "3", "TO", "4"})) == "done");
    REQUIRE(cluster.holders(1, 1) == std::vector<uint64_t>{1, 2, 4});
    cluster.in_world([&] {
      for (uint64_t n = 1; n <= Cluster::kNodes; ++n) cluster.machine(n).crash(sim::CrashKind::kPowerLoss);
    });
    // Without node 2, both other members of the meta group must vote.
    cluster.in_world([&] {
      for (uint64_t n = 1; n <= 3; ++n) cluster.machine(n).disk().failures.full = false;
      for (const uint64_t n : {1, 3, 4}) cluster.boot(n);
    });
    CHECK(cluster.within(1, [&] { return knows(1, 3); }));
    CHECK(cluster.within(30, [&] { return knows(1, 4) && knows(3, 4) && knows(4, 4); }));
    CHECK(cluster.within(30, [&] {
      const auto reply = cluster.try_to_ask(4, {"MNEME.MOVE", "2", "FROM", "3", "TO", "4"});
      return reply && reply->kind == Reply::Kind::kInteger;
    }));
  });
  CHECK(cluster.world().trace().times_reached(Probe::node_known_from_log) > 0);
}

TEST_CASE("a node is contacted at its current address, not at one from a log entry that was replaced", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kKill); });
    auto led_by_node_1 = [&](std::string_view group) {
      return cluster.within(30, [&] {
        const auto reply = cluster.try_to_ask(1, {"MNEME.TRANSFER", group, "1"});
        return reply && reply->text.ends_with("leads shard " + std::string(group) + " already");
      });
    };
    REQUIRE(led_by_node_1("1"));
    // Node 1 adds node 4 with its first address, in an entry that no other node will have.
    cluster.in_world([&] {
      cluster.cut(1, 2);
      cluster.cut(1, 3);
      cluster.boot(4);
    });
    cluster.sleep(1s);
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kKill); });
    cluster.in_world([&] {
      cluster.config(4).listen.port = 7000;
      cluster.config(4).join = {{"n2", 6399}, {"n3", 6399}};
      cluster.boot(4);
    });
    // Node 4 connects to node 1 while that still has the replaced entry.
    REQUIRE(cluster.within(30, [&] { return cluster.map(2)["nodes"].size() == 4; }));
    cluster.sleep(2s);
    CHECK(cluster.map(1)["nodes"].size() == 4);  // node 4 offers its map to a silent peer
    cluster.in_world([&] { cluster.world().network().heal(); });
    REQUIRE(cluster.within(30, [&] { return cluster.map(1)["nodes"].size() == 4; }));
    REQUIRE(led_by_node_1("2"));
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.MOVE", "2", "FROM", "3", "TO", "4"})) == "done");
  });
  CHECK(cluster.world().trace().times_reached(Probe::node_known_from_log) > 0);
}

// The leader has lost all entries and knows no member that it could ask for them. The other replicas are quiescent:
// they wait for no heartbeat, and a lost connection does not wake them. They wake because the leader's node runs a new
// process.
TEST_CASE("a quiescent group elects a new leader if the old one restarts at once without its log", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(1, {"SET", "key", "damaged"}).text == "OK");
    REQUIRE(cluster.outcome(1, cluster.begin(1, {"MNEME.MOVE", "2", "FROM", "3", "TO", "4"})) == "done");
    REQUIRE(cluster.outcome(1, cluster.begin(1, {"MNEME.TRANSFER", "2", "4"})) == "done");
    REQUIRE(cluster.ask(4, {"SET", "key", "kept"}).text == "OK");
    cluster.sleep(20s);  // until the group is quiescent
    REQUIRE(cluster.replica(4, 2)["leader"] == 4);
    // The links are cut, so no node notices that node 4 is down, and it runs again before any node misses it.
    cluster.in_world([&] {
      for (uint64_t n = 1; n < 4; ++n) cluster.cut(n, 4);
      cluster.machine(4).crash(sim::CrashKind::kPowerLoss);
    });
    bool damaged = false;
    cluster.in_world([&] {
      cluster.run_on(4, [&](Env& env) -> Result<void> {
        TRY(damage_log(env, "damaged"));
        damaged = true;
        return {};
      });
    });
    while (!damaged) cluster.sleep(1ms);
    cluster.in_world([&] {
      cluster.world().network().heal();
      cluster.boot(4);
    });
    CHECK(cluster.within(20, [&] {
      const Json here = cluster.replica(4, 2);
      return here.is_object() && here["suspect"] == false && here["leader"] != 0;
    }));
    CHECK(cluster.ask(4, {"GET", "key"}).text == "kept");
  });
  CHECK(cluster.world().trace().times_reached(Probe::damaged_middle_found) == 1);
}
