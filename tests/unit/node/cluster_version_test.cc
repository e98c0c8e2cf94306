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

TEST_CASE("commands of version 2 are refused until the last node is upgraded", "[node]") {
  const auto with_old_node = [](Config& config) { config.cluster_version = config.id == NodeId(3) ? 1 : 2; };
  with_cluster(with_old_node, [](Cluster& cluster) {
    for (const char* commands : {"RPUSH q a", "BLPOP q 1", "WATCH k", "PUBLISH c m", "PUBSUB NUMPAT", "COPY k k DB 1",
                                 "SELECT 1; GET k", "MULTI; SELECT 1; SET k v"})
      CHECK(Talker(cluster, 1).ask(commands).ends_with("needs cluster version 2; upgrade node 3"));
    CHECK(Talker(cluster, 1).ask("SET k v; COPY k {k}2 DB 0") == "OK; 1");
    stop(cluster, 3);
    cluster.config(3).cluster_version = 2;
    cluster.in_world([&] { cluster.boot(3); });
    CHECK(cluster.within(10, [&] { return Talker(cluster, 1).ask("RPUSH q a") == "1"; }));
  });
}

TEST_CASE("the first command of a new cluster may be one of version 2", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    while (cluster.try_to_ask(1, {"PING"}).value_or(Reply()).text != "PONG") cluster.sleep(1ms);
    REQUIRE(shows_version(cluster, 1, 1));
    CHECK(Talker(cluster, 1).ask("RPUSH q a") == "1");
  });
}

TEST_CASE("the first write over shards of a new cluster waits for the version that makes it atomic", "[node]") {
  const char* const command = GENERATE("MSET a 1 b 2", "FLUSHALL");
  Cluster cluster;
  cluster.run([&] {
    while (cluster.try_to_ask(1, {"PING"}).value_or(Reply()).text != "PONG") cluster.sleep(1ms);
    REQUIRE(shows_version(cluster, 1, 1));
    CHECK(Talker(cluster, 1).ask(command) == "OK");
    CHECK(shows_version(cluster, 1, kClusterVersion));
  });
}

TEST_CASE("a new cluster reaches its version although a founder is lost before that", "[node]") {
  const uint32_t of_others = kClusterVersion + GENERATE(0U, 1U);
  Cluster cluster([&](Config& config) {
    if (config.id == NodeId(1) || config.id == NodeId(2)) config.cluster_version = of_others;
  });
  cluster.run([&] {
    while (cluster.try_to_ask(1, {"PING"}).value_or(Reply()).text != "PONG") cluster.sleep(1ms);
    REQUIRE(shows_version(cluster, 1, 1));
    for (const uint64_t node : {3, 2, 1}) stop(cluster, node);  // so no node remembers a ping of node 3
    for (const uint64_t node : {1, 2}) cluster.in_world([&] { cluster.boot(node); });
    CHECK(cluster.within(20, [&] { return shows_version(cluster, 1, kClusterVersion); }));
  });
}
