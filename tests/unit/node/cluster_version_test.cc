// Tests that the cluster version rises only when all nodes support it, and that it then keeps older releases out.
#include <optional>
#include <string>

#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

bool shows_version(Cluster& cluster, uint64_t node, uint32_t version) {
  const auto reply = cluster.try_to_ask(node, {"INFO", "consensus"});
  return reply && reply->text.contains(fmt::format("cluster_version:{}\r\n", version));
}

void stop(Cluster& cluster, uint64_t node) {
  cluster.in_world([&] { cluster.machine(node).crash(sim::CrashKind::kKill); });
}

}  // namespace

TEST_CASE("the cluster version rises with the last upgraded node, and an older release then ends", "[node]") {
  constexpr uint32_t kNext = kClusterVersion + 1;
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node) {
      cluster.sleep(5s);
      CHECK(shows_version(cluster, 1, kClusterVersion));
      stop(cluster, node);
      cluster.config(node).cluster_version = kNext;
      cluster.in_world([&] { cluster.boot(node); });
      REQUIRE(cluster.serves());
    }
    for (uint64_t node = 1; node <= Cluster::kNodes; ++node)
      REQUIRE(cluster.within(10, [&] { return shows_version(cluster, node, kNext); }));

    stop(cluster, 4);
    cluster.config(4).cluster_version = kClusterVersion;
    std::optional<Result<void>> ended;
    cluster.in_world([&] {
      cluster.run_on(4, [&](Env& env) -> Result<void> {
        ended = run_node(env, cluster.config(4));
        return {};
      });
    });
    REQUIRE(cluster.within(10, [&] { return ended.has_value(); }));
    REQUIRE_FALSE(ended->has_value());
    CHECK(ended->error().code == ErrorCode::kUnsupported);
    CHECK(ended->error().message.contains("start a newer release"));
  });
}

TEST_CASE("a new cluster has the version of its founders from its first moment", "[node]") {
  const uint32_t of_third = GENERATE(range(kLeastPeerClusterVersion, kClusterVersion + 1));
  Cluster cluster([&](Config& config) {
    if (config.id == NodeId(3)) config.cluster_version = of_third;
  });
  cluster.run([&] {
    while (cluster.try_to_ask(1, {"PING"}).value_or(Reply()).text != "PONG") cluster.sleep(1ms);
    CHECK(shows_version(cluster, 1, of_third));
    CHECK(Talker(cluster, 1).ask("MSET a 1 b 2; RENAME a c") == "OK; OK");
  });
}

TEST_CASE("a node ends if a peer agrees only to a version that is too old", "[node]") {
  Cluster cluster([](Config& config) {
    if (config.id == NodeId(3)) config.cluster_version = kLeastPeerClusterVersion - 1;
  });
  cluster.expects_errors = true;
  cluster.run([&] {
    const auto is_refusal = [](const std::string& error) {
      return error.contains("node 3 agrees only to cluster version 4");
    };
    CHECK(cluster.within(30, [&] { return std::ranges::count_if(cluster.errors, is_refusal) >= 2; }));
  });
}

TEST_CASE("a lost node does not keep an old shard map from being raised", "[node]") {
  Cluster cluster([](Config& config) { config.cluster_version = kLeastPeerClusterVersion; });
  cluster.run([&] {
    while (!shows_version(cluster, 1, 1) || !shows_version(cluster, 2, 1)) cluster.sleep(1ms);
    cluster.sleep(100ms);  // the nodes create their logs, but elect no leader yet
    REQUIRE(shows_version(cluster, 1, 1));
    for (const uint64_t node : {3, 2, 1}) stop(cluster, node);
    cluster.in_world([&] { cluster.boot(1); });
    cluster.sleep(10s);
    CHECK(Talker(cluster, 1).ask("SET k v").starts_with("LOADING"));
    cluster.in_world([&] { cluster.boot(2); });
    CHECK(cluster.within(20, [&] { return Talker(cluster, 1).ask("SET k v") == "OK"; }));
    CHECK(shows_version(cluster, 1, kLeastPeerClusterVersion));
  });
}
