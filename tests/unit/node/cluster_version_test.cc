// Tests that the cluster version rises only when all nodes support it, and that it then keeps older releases out.
#include <optional>
#include <string>

#include "core/kv/transactions/messages.h"
#include "core/service/server/server.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

bool shows_version(Cluster& cluster, uint64_t node, uint32_t version) {
  const auto reply = cluster.try_to_ask(node, {"INFO", "consensus"});
  return reply && reply->text.contains(fmt::format("\ncluster_version:{}\r\n", version));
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
      return error.contains("node 3 agrees only to cluster version 5");
    };
    CHECK(cluster.within(30, [&] { return std::ranges::count_if(cluster.errors, is_refusal) >= 2; }));
  });
}

TEST_CASE("a lost node does not keep an old shard map from being raised", "[node]") {
  constexpr uint32_t kOld = kLeastPeerClusterVersion - 1;
  Cluster cluster([](Config& config) { config.cluster_version = kOld; });
  cluster.run([&] {
    for (const uint64_t node : {1, 2, 3})
      REQUIRE(cluster.within(30, [&] { return shows_version(cluster, node, kOld); }));
    for (const uint64_t node : {4, 3, 2, 1}) {
      stop(cluster, node);
      cluster.config(node).cluster_version = kClusterVersion;
    }
    cluster.in_world([&] { cluster.boot(1); });
    cluster.sleep(10s);
    CHECK(Talker(cluster, 1).ask("SET k v").starts_with("LOADING"));
    cluster.in_world([&] { cluster.boot(2); });
    CHECK(cluster.within(20, [&] { return Talker(cluster, 1).ask("SET k v") == "OK"; }));
    CHECK(shows_version(cluster, 1, kLeastPeerClusterVersion));
  });
}

TEST_CASE("a command for all shards that version 5 has left pending is completed", "[node]") {
  Server* first = nullptr;
  Cluster cluster;
  cluster.config(1).server = &first;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    Talker client(cluster, 2);
    REQUIRE(client.ask("SET a 1; SET b 1; SET c 1; SET d 1") == "OK; OK; OK; OK");
    const LocalNode& local = first->local;
    const std::string flush = kv::encode_word(kv::OrderedCommand{local.map.map().cluster().value, 0, {"FLUSHALL"}});
    const replica::Request numbered =
        first->router.calls().send(shard::kMetaGroup, replica::Request(std::vector<std::string>{"mneme.order", flush}),
                                   local.env.clock.now() + 5s);
    REQUIRE(numbered.text == ":1\r\n");
    CHECK(cluster.within(20, [&] { return client.ask("EXISTS a b c d") == "0"; }));
    // A pending command would keep this FLUSHALL from locking the meta group.
    CHECK(client.ask("SET a 2") == "OK");
    CHECK(client.ask("FLUSHALL") == "OK");
    CHECK(client.ask("EXISTS a") == "0");
  });
}
