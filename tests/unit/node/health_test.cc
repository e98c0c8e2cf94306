// Tests when a node is ready (core/service/monitoring/health.h), and what it learns of its peers for the status page.
#include "core/service/server/server.h"
#include "sim/faults/waits.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

struct MonitoredCluster : Cluster {
  MonitoredCluster()
      : Cluster([](Config& config) {
          config.monitored = true;
          config.checkpoint_log_bytes = 4096;
          config.keep_entries = 2;
          config.snapshot_chunk_bytes = 1024;
          config.snapshot_bytes_per_second = 4096;
        }) {
    for (uint64_t node = 1; node <= kNodes; ++node) config(node).server = &servers[node];
  }

  std::string state(uint64_t node) {
    return servers[node] ? servers[node]->monitoring.health.not_ready_reason().value_or("ready") : "";
  }
  bool becomes(uint64_t node, std::string_view beginning, int seconds = 30) {
    return within(seconds, [&] { return state(node).starts_with(beginning); });
  }
  bool comes_to_rest() {
    const auto is_quiescent = [](const auto& entry) { return entry.second->raft().status().quiescent; };
    return serves() && becomes(1, "ready") && becomes(2, "ready") && becomes(3, "ready") && becomes(4, "ready") &&
           within(30, [&] { return std::ranges::all_of(servers[1]->local.replicas.all(), is_quiescent); });
  }
  void isolate(uint64_t node) {
    in_world([&] {
      for (uint64_t other = 1; other <= kNodes; ++other)
        if (other != node) cut(node, other);
    });
  }
  void kill(uint64_t node) {
    in_world([&] { machine(node).crash(sim::CrashKind::kKill); });
  }

  std::array<Server*, kNodes + 1> servers{};
};

}  // namespace

TEST_CASE("a node that is cut off while all groups are quiescent is not ready", "[health]") {
  const uint64_t node = GENERATE(1, 4);  // n4 has no replicas
  MonitoredCluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    cluster.isolate(node);
    CHECK(cluster.becomes(node, "no majority: the shard map needs 2 of its 3 voters", 2));
    CHECK(cluster.ask(node, {"INFO", "consensus"}).text.contains("\nready:0\r\nnot_ready_reason:no majority"));
    cluster.in_world([&] { cluster.world().network().heal(); });
    CHECK(cluster.comes_to_rest());
  });
}

TEST_CASE("a node whose log has failed is not ready while one of its fibers delays its end", "[health]") {
  MonitoredCluster cluster;
  std::optional<sim::Waits> waits;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    std::optional<uint64_t> held;
    waits.emplace(cluster.world(), 1, [&](const sim::Wait& wait) {
      if (!held && std::string_view(wait.fiber.name()) == "pings")
        cluster.world().hold_fiber(held.emplace(wait.fiber.id()));
    });
    REQUIRE(cluster.within(5, [&] { return held.has_value(); }));
    waits->stop();
    cluster.machine(1).disk().failures.next_sync = true;
    cluster.ask(2, {"SET", "k", "v"});
    CHECK(cluster.becomes(1, "stopping", 2));
    cluster.kill(1);
    cluster.world().release_fiber(*held);
  });
}

TEST_CASE("nodes stay ready during a split, a move, and the elections after a power loss", "[health]") {
  MonitoredCluster cluster;
  cluster.run([&] {
    const auto wavers = [&] {
      return cluster.state(2) != "ready" || cluster.state(3) != "ready" || cluster.state(4) != "ready";
    };
    REQUIRE(cluster.comes_to_rest());
    cluster.begin(1, {"MNEME.SPLIT", "2"});
    const int64_t move = cluster.begin(1, {"MNEME.MOVE", "3", "FROM", "2", "TO", "4"});
    CHECK_FALSE(cluster.within(10, wavers));
    CHECK(cluster.outcome(1, move) == "done");
    cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kPowerLoss); });
    CHECK_FALSE(cluster.within(10, wavers));
  });
}

TEST_CASE("a node that returns is ready only when it has applied what it has missed", "[health]") {
  const bool restarts = GENERATE(true, false);
  MonitoredCluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    if (restarts)
      cluster.kill(3);
    else
      cluster.isolate(3);
    cluster.sleep(6s);
    for (uint64_t i = 0; i < 600; ++i)
      REQUIRE(cluster.ask(1, {"SET", std::to_string(i), fmt::format("{:x}{:x}", mix(i), mix(~i))}).text == "OK");
    const Json missed = cluster.status(1)["groups"];
    cluster.in_world([&] {
      if (restarts)
        cluster.boot(3);
      else
        cluster.world().network().heal();
    });
    CHECK(cluster.becomes(3, "catching up"));
    REQUIRE(cluster.becomes(3, "ready", 100));
    for (const Json& group : missed) CHECK(cluster.replica(3, group["group"])["applied"] >= group["applied"]);
    CHECK(cluster.servers[3]->local.storage.activity.installed_snapshots > 0);
  });
}

TEST_CASE("a node that returns with an empty disk is ready only when the lost replicas exist again", "[health]") {
  MonitoredCluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    cluster.kill(3);
    cluster.config(3).id = NodeId();
    cluster.config(3).cluster.clear();
    cluster.config(3).join = {{"n1", 6399}};
    cluster.in_world([&] {
      cluster.machine(3).disk().wipe();
      cluster.boot(3);
    });
    CHECK_FALSE(cluster.becomes(3, "ready", 10));
    CHECK(cluster.state(3).starts_with("catching up: n3 is lost"));
    for (const char* group : {"1", "2", "3", "4", "5"}) cluster.begin(1, {"MNEME.MOVE", group, "FROM", "3", "TO", "5"});
    CHECK(cluster.becomes(3, "ready"));
  });
}

TEST_CASE("a node is not ready from the moment at which it is asked to end", "[health]") {
  MonitoredCluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    cluster.kill(3);
    std::optional<Ending> ending;
    cluster.in_world([&] {
      cluster.run_on(3, [&](Env& env) { return run_node(env, cluster.config(3), {}, &ending.emplace(env.scheduler)); });
    });
    CHECK(cluster.becomes(3, "ready"));
    ending->ask();
    cluster.sleep(2ms);
    CHECK(cluster.state(3).starts_with("stopping"));
    CHECK(cluster.within(5, [&] { return cluster.servers[3] == nullptr; }));
  });
}

TEST_CASE("a census has the reports of the nodes that can be reached", "[health]") {
  MonitoredCluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.comes_to_rest());
    cluster.isolate(2);
    const auto findings = cluster.servers[4]->monitoring.census.request();
    std::set<uint64_t> nodes;
    for (const std::string& report : findings->wait().reports)
      nodes.insert(Json::parse(report)["status"]["node"].get<uint64_t>());
    CHECK(nodes == std::set<uint64_t>{1, 3, 4});
  });
}
