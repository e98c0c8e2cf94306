// Tests that INFO, ROLE and CLIENT LIST show true values.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// The text after `name` up to the end of the line; empty if INFO lacks it.
std::string after(Cluster& cluster, uint64_t node, std::string_view name) {
  const std::string info = cluster.ask(node, {"INFO"}).text;
  const size_t at = info.find(name);
  if (at == std::string::npos) return {};
  return info.substr(at + name.size(), info.find('\r', at) - at - name.size());
}

TEST_CASE("a node that leads nothing is a master, except in ROLE, which clients of Sentinel check", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(after(cluster, 4, "groups_led:") == "0");
    CHECK(after(cluster, 4, "\nrole:") == "master");
    CHECK(cluster.ask(4, {"HELLO"}).elements.at(11).text == "master");
    CHECK(cluster.within(10, [&] { return cluster.ask(4, {"ROLE"}).elements.at(0).text == "slave"; }));
  });
}

TEST_CASE("INFO counts the keys with a time to live, their mean time, and expired keys since RESETSTAT", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    cluster.ask(1, {"SET", "lasting", "v"});
    for (std::string_view seconds : {"1", "100", "200"}) cluster.ask(1, {"SET", seconds, "v", "EX", seconds});
    cluster.sleep(20s);
    const std::string mean = after(cluster, leader, "db0:keys=3,expires=2,avg_ttl=");
    REQUIRE(!mean.empty());
    CHECK(std::abs(std::stoi(mean) - 130'000) < 1000);
    CHECK(after(cluster, leader, "expired_keys:") == "1");
    cluster.ask(leader, {"CONFIG", "RESETSTAT"});
    CHECK(after(cluster, leader, "expired_keys:") == "0");
  });
}

TEST_CASE("INFO shows the present rate of commands, and another run_id after a restart", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    for (int i = 0; i < 300; ++i) {
      REQUIRE(client.send({"PING"}));
      cluster.sleep(10ms);
    }
    CHECK(std::abs(std::stoi(after(cluster, 1, "instantaneous_ops_per_sec:")) - 100) < 10);
    cluster.sleep(2s);
    CHECK(after(cluster, 1, "instantaneous_ops_per_sec:") == "0");

    const std::string run_id = after(cluster, 1, "run_id:");
    CHECK(run_id.size() == 40);
    CHECK(after(cluster, 1, "run_id:") == run_id);
    cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kKill); });
    cluster.sleep(100ms);
    cluster.in_world([&] { cluster.boot(1); });
    REQUIRE(cluster.serves());
    CHECK(after(cluster, 1, "run_id:") != run_id);
  });
}

TEST_CASE("CLIENT LIST shows how long a client is idle, and its open transaction", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection client = cluster.connect(1);
    cluster.sleep(2s);
    REQUIRE(client.ask({"MULTI"}));
    REQUIRE(client.ask({"GET", "k"}));
    cluster.sleep(3100ms);
    const std::string list = cluster.ask(1, {"CLIENT", "LIST"}).text;
    CHECK(list.contains("age=5 idle=3 flags=x capa= db=0 sub=0 psub=0 ssub=0 multi=1 "));
    CHECK(list.contains("idle=0 flags=N capa= db=0 sub=0 psub=0 ssub=0 multi=-1 "));
    CHECK(list.contains(" cmd=client|list "));
  });
}

}  // namespace
