// Tests nodes that fail for good, are replaced or removed, or return at another address, and operations that have such
// a node as their target.
#include "core/cluster/address.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

bool holds(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

std::string of_node(Cluster& cluster, uint64_t asked, uint64_t node, const char* what) {
  const Json map = cluster.map(asked);
  for (const Json& one : map["nodes"])
    if (one["id"] == node) return one[what];
  return "unknown";
}

std::string state_of(Cluster& cluster, uint64_t asked, uint64_t node) { return of_node(cluster, asked, node, "state"); }

std::string address_of(Cluster& cluster, uint64_t asked, uint64_t node) {
  return of_node(cluster, asked, node, "address");
}

// Drains the node, which moves its replicas away, and removes it from the cluster.
bool remove(Cluster& cluster, uint64_t asked, const std::string& node) {
  if (cluster.ask(asked, {"MNEME.DRAIN", node}).text != "OK") return false;
  return cluster.within(60, [&] {
    cluster.ask(asked, {"MNEME.REBALANCE", "FROM", node});
    return cluster.ask(asked, {"MNEME.FORGET", node}).text == "OK";
  });
}

// Starts the machine's node and returns the error with which it ends; empty: it still runs after a minute.
std::string end_of(Cluster& cluster, uint64_t machine) {
  std::string why;
  cluster.in_world([&] {
    cluster.run_on(machine, [&](Env& env) -> Result<void> {
      auto ended = run_node(env, cluster.config(machine));
      why = ended ? "no error" : ended.error().message;
      return {};
    });
  });
  cluster.within(60, [&] { return !why.empty(); });
  return why;
}

}  // namespace

TEST_CASE("an operation whose target is silent or draining is refused", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string leader = std::to_string(cluster.shard(1, 2)["leader"].get<uint64_t>());
    const std::string other = leader == "3" ? "2" : "3";
    REQUIRE(cluster.ask(1, {"MNEME.DRAIN", other}).text == "OK");
    CHECK(holds(cluster.ask(1, {"MNEME.TRANSFER", "2", other}).text, "REFUSED node " + other + " is draining"));
    REQUIRE(cluster.ask(1, {"MNEME.DRAIN", other, "STOP"}).text == "OK");
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kKill); });
    cluster.sleep(1100ms);
    CHECK(
        holds(cluster.ask(1, {"MNEME.MOVE", "2", "FROM", "1", "TO", "4"}).text, "REFUSED node 4 has been silent for"));
    CHECK(holds(cluster.ask(2, {"MNEME.ADD", "1", "4"}).text, "REFUSED node 4 has been silent for"));
    CHECK(holds(cluster.ask(2, {"MNEME.ADD", "1", "4", "DRYRUN"}).text, "REFUSED node 4 has been silent for"));
    CHECK_FALSE(cluster.shard(1, 2).contains("operation"));
  });
}

TEST_CASE("a new leader of a large cluster's map refuses a target that is not its neighbour yet", "[node]") {
  Cluster cluster([](Config& config) {
    config.link_all_up_to = 1;
    config.replication_factor = 1;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint64_t old_leader = cluster.holders(1, 1).at(0);
    const uint32_t dead = old_leader == 3 ? 2 : 3;
    cluster.in_world([&] { cluster.machine(dead).crash(sim::CrashKind::kPowerLoss); });
    cluster.sleep(71s);  // node 4 drops the neighbours that it does not need
    cluster.begin(4, {"MNEME.MOVE", "1", "FROM", std::to_string(old_leader), "TO", "4"});
    cluster.sleep(2s);
    CHECK(holds(cluster.ask(4, {"MNEME.ADD", "1", std::to_string(dead)}).text, "REFUSED the new leader"));
  });
}

TEST_CASE("an operation whose target is being removed is abandoned at once, even without automatic balancing",
          "[node]") {
  Cluster cluster;  // a silent node counts as lost after five minutes
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kPowerLoss); });
    const int64_t move = cluster.begin(1, {"MNEME.MOVE", "2", "FROM", "1", "TO", "4"});
    cluster.sleep(10s);
    CHECK(cluster.ask(1, {"MNEME.OPERATION", std::to_string(move)}).elements[9].text == "pending");
    REQUIRE(cluster.ask(1, {"MNEME.DRAIN", "4"}).text == "OK");
    CHECK(cluster.within(5, [&] {
      return cluster.ask(1, {"MNEME.OPERATION", std::to_string(move)}).elements[9].text == "abandoned";
    }));
  });
}

TEST_CASE("an empty node can join at the address of a dead one, and take over its replicas", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(1, {"SET", "key", "kept"}).text == "OK");
    cluster.in_world([&] {
      cluster.machine(3).crash(sim::CrashKind::kPowerLoss);
      cluster.machine(3).disk().wipe();
    });
    cluster.in_world([&] {
      cluster.config(3).id = {};
      cluster.config(3).cluster.clear();
      cluster.config(3).join = {{"n2", 6399}};
      cluster.boot(3);
    });
    REQUIRE(cluster.within(20, [&] { return state_of(cluster, 1, 5) == "up"; }));
    CHECK(address_of(cluster, 1, 5) == "n3:6399");
    CHECK(address_of(cluster, 1, 3) == "none");
    REQUIRE(cluster.ask(1, {"MNEME.DRAIN", "3"}).text == "OK");
    CHECK(cluster.within(20, [&] {
      cluster.ask(1, {"MNEME.REBALANCE", "FROM", "3", "TO", "5"});
      return cluster.ask(1, {"MNEME.FORGET", "3"}).text == "OK";
    }));
    for (uint64_t group = 1; group <= 5; ++group) CHECK(cluster.holders(1, group) == std::vector<uint64_t>{1, 2, 5});
    CHECK(cluster.ask(3, {"GET", "key"}).text == "kept");
  });
}

TEST_CASE("no node can join at the address of a running one", "[node]") {
  Cluster cluster([](Config& config) {
    if (!config.join.empty()) config.advertise = {"n2", 6399};
  });
  cluster.run([&] {
    cluster.sleep(30s);
    CHECK(cluster.map(1)["nodes"].size() == 3);
    CHECK(address_of(cluster, 1, 2) == "n2:6399");
  });
}

// Both ask at once, so the map of the node that admits them has neither. A node that ends fails the test.
TEST_CASE("a joining node tries again if its address was taken a moment ago", "[node]") {
  Cluster cluster([](Config& config) {
    config.cluster.resize(std::min<size_t>(config.cluster.size(), 2));
    if (config.listen.host < "n3") return;
    config.id = {};
    config.cluster.clear();
    config.join = {{"n1", 6399}};
    config.advertise = {"n4", 6399};
  });
  cluster.run([&] {
    cluster.sleep(10s);
    CHECK(cluster.map(1)["nodes"].size() >= 3);
  });
}

TEST_CASE("a node that was removed while it was down ends at its next start, and says why", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.sleep(5s);
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
    REQUIRE(remove(cluster, 1, "3"));
    CHECK(holds(end_of(cluster, 3), "belonged to node 3, which was removed from the cluster"));
  });
}

// The meta group has three replicas and one of them is dead, so it needs the vote of the moved node to record the new
// address.
TEST_CASE("a node that is started at another address makes it known to the others", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(1, {"SET", "key", "1"}).text == "OK");
    cluster.in_world([&] {
      cluster.machine(2).crash(sim::CrashKind::kKill);
      cluster.machine(3).crash(sim::CrashKind::kKill);
    });
    cluster.in_world([&] {
      cluster.config(3).listen.port = 7000;
      cluster.config(3).advertise = cluster.config(3).listen;
      cluster.boot(3);
    });
    CHECK(cluster.within(30, [&] { return address_of(cluster, 1, 3) == "n3:7000"; }));
    CHECK(cluster.within(30, [&] { return cluster.ask(1, {"INCR", "key"}).kind == Reply::Kind::kInteger; }));
  });
}

TEST_CASE("nodes that listen on all interfaces are known by an address that others can reach, or are refused",
          "[node]") {
  Cluster cluster([](Config& config) {
    config.listen.host = "0.0.0.0";
    if (!config.join.empty()) config.advertise = {"n4", 6399};
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    for (uint64_t node = 1; node <= 4; ++node) CHECK(address_of(cluster, 1, node) == fmt::format("n{}:6399", node));
    cluster.in_world([&] {
      cluster.machine(4).crash(sim::CrashKind::kPowerLoss);
      cluster.machine(4).disk().wipe();
      cluster.config(4).advertise = {};
    });
    CHECK(holds(end_of(cluster, 4), "127.0.0.1:6399 is a loopback address"));
    CHECK(cluster.map(1)["nodes"].size() == 4);
  });
}

TEST_CASE("the address of all interfaces is never advertised", "[node]") {
  for (const char* host : {"0.0.0.0", "::", "0", "0:0:0:0:0:0:0:0", "::ffff:0.0.0.0"}) {
    INFO(host);
    CHECK(is_unspecified({host, 7001}));
    CHECK(configured_address({.listen = {host, 7001}}, NodeId(1)) == "127.0.0.1:7001");
    CHECK(configured_address({.listen = {host, 7001}, .advertise = {"db1", 7}}, NodeId(1)) == "db1:7");
    const shard::Node recorded{.id = NodeId(1), .peer_address = env::to_string({host, 7001})};
    CHECK(wanted_address({.listen = {host, 7001}}, recorded, true) == "127.0.0.1:7001");
    const shard::Node known{.id = NodeId(1), .peer_address = "db1:7"};
    CHECK(wanted_address({.listen = {host, 7001}}, known, true) == "db1:7");
  }
  for (const char* host : {"10.0.0.1", "::1", "localhost", "db0"}) CHECK_FALSE(is_unspecified({host, 7001}));
  CHECK(is_loopback({"127.0.0.1", 1}));
  CHECK(is_loopback({"::1", 1}));
  CHECK_FALSE(is_loopback({"127.example", 1}));
}

TEST_CASE("a leader plans again when it first hears of a node", "[node]") {
  Cluster cluster([](Config& config) { config.election_timeout = 10s; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] {
      for (const uint32_t n : {2, 4}) cluster.machine(n).crash(sim::CrashKind::kKill);
    });
    cluster.config(2).balance = true;
    cluster.in_world([&] { cluster.boot(2); });
    // n2 plans while it has never heard n4, which is not silent for an election timeout either.
    for (int second = 0; second < 8; ++second) {
      if (second < 4) cluster.ask(1, {"MNEME.TRANSFER", "1", "2"});
      cluster.env().clock.sleep_for(cluster.env().scheduler, 1s);
    }
    cluster.in_world([&] { cluster.boot(4); });
    cluster.env().clock.sleep_for(cluster.env().scheduler, 1s);
    CHECK(cluster.within(30, [&] { return !Json::parse(cluster.ask(4, {"MNEME.STATUS"}).text)["groups"].empty(); }));
  });
}
