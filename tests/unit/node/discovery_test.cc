// Tests nodes that all have the same configuration (core/node/discovery.h). Machines 1 to 3 are the founders.
#include <random>
#include <set>

#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

void as_pod(Config& config) {
  config.id = {};
  config.cluster.clear();
  config.join = {{"n4", 6399}};
  config.founders = {{"n1", 6399}, {"n2", 6399}, {"n3", 6399}};
  config.advertise = config.listen;
  config.balance = true;
  config.segment_bytes = limits::kMiB;
}

void stop(Cluster& cluster, uint64_t machine) {
  cluster.in_world([&] { cluster.machine(machine).crash(sim::CrashKind::kPowerLoss); });
}

void start(Cluster& cluster, uint64_t machine) {
  cluster.in_world([&] { cluster.boot(machine); });
}

void restart_empty(Cluster& cluster, uint64_t machine) {
  stop(cluster, machine);
  cluster.in_world([&] { cluster.machine(machine).disk().wipe(); });
  start(cluster, machine);
}

// Returns null if the machine's node is in no cluster.
Json map_of(Cluster& cluster, uint64_t machine) {
  const Reply reply = cluster.try_to_ask(machine, {"MNEME.MAP"}).value_or(Reply());
  return reply.kind == Reply::Kind::kBulk ? Json::parse(reply.text) : Json();
}

bool is_changing(const Json& shard) {
  return shard.contains("operation") && shard["operation"].at("outcome") == "pending";
}

// Waits until machines 1 to `count` are up in one cluster, all other nodes are removed, and no replica is missing.
bool becomes_whole(Cluster& cluster, uint64_t count = Cluster::kNodes) {
  return cluster.within(90, [&] {
    std::set<Json> clusters;
    for (uint64_t machine = 1; machine <= count; ++machine) {
      const Json map = map_of(cluster, machine);
      if (map.is_null()) return false;
      clusters.insert(map.at("cluster"));
      std::vector<std::string> states;
      for (const Json& node : map["nodes"])
        if (node["state"] != "removed") states.push_back(node["state"]);
      if (states != std::vector<std::string>(count, "up")) return false;
      for (const Json& shard : map["shards"])
        if (shard["leader"] == 0 || shard["replicas"].size() != 3 || is_changing(shard)) return false;
    }
    return clusters.size() == 1;
  });
}

// Writes keys, and remembers those that were acknowledged.
struct AcknowledgedKeys {
  Cluster& cluster;
  std::vector<std::string> keys;
  size_t attempts = 0;

  void write(uint64_t machine, int count) {
    for (int i = 0; i < count; ++i) {
      const std::string key = fmt::format("key{}", ++attempts);
      if (cluster.try_to_ask(machine, {"SET", key, key}).value_or(Reply()).text == "OK") keys.push_back(key);
    }
  }
  void check(uint64_t machine) {
    REQUIRE(!keys.empty());
    for (const std::string& key : keys) CHECK(cluster.ask(machine, {"GET", key}).text == key);
  }
};

}  // namespace

TEST_CASE("the founders of one list wait for each other, and other nodes join", "[discovery]") {
  const uint64_t late = GENERATE(1, 3);
  sim::MachineOptions slow_start;
  slow_start.disk.sync_ns = 20 * sim::kMillisecond;
  Cluster cluster(as_pod, slow_start);
  cluster.run([&] {
    stop(cluster, late);
    cluster.sleep(20s);
    for (const uint64_t machine : {1, 2, 3, 4}) CHECK(map_of(cluster, machine).is_null());
    start(cluster, late);
    REQUIRE(becomes_whole(cluster));
    for (const uint64_t machine : {1, 2, 3, 4}) CHECK(cluster.status(machine)["node"] == machine);
  });
}

TEST_CASE("data outlives the disks of all founders, if they are lost one after the other", "[discovery]") {
  Cluster cluster(as_pod);
  cluster.run([&] {
    stop(cluster, 4);
    REQUIRE(becomes_whole(cluster, 3));
    AcknowledgedKeys written{cluster};
    for (const uint64_t machine : {1, 2, 3}) {
      written.write(machine, 20);
      restart_empty(cluster, machine);
      REQUIRE(becomes_whole(cluster, 3));
      CHECK(cluster.status(machine)["node"] == 3 + machine);
    }
    written.check(1);
  });
}

TEST_CASE("empty founders found no second cluster while one node has the first", "[discovery]") {
  const auto [survivor, is_silent] = GENERATE(table<uint64_t, bool>({{3, true}, {3, false}, {4, false}}));
  Cluster cluster(as_pod);
  cluster.run([&, survivor = survivor, is_silent = is_silent] {
    REQUIRE(becomes_whole(cluster));
    const Json first = map_of(cluster, 1).at("cluster");
    if (is_silent) stop(cluster, survivor);
    for (const uint64_t machine : {1, 2, 3, 4})
      if (machine != survivor) restart_empty(cluster, machine);
    CHECK_FALSE(cluster.within(30, [&] {
      const Json map = map_of(cluster, 1);
      return !map.is_null() && map.at("cluster") != first;
    }));
  });
}

TEST_CASE("one machine may lose its disk at any moment, while others lose power and links", "[discovery]") {
  const unsigned seed = GENERATE(range(0u, 9u));
  CAPTURE(seed);
  std::mt19937 random(seed);
  const uint64_t unlucky = 1 + seed % 3;
  Cluster cluster(as_pod);
  cluster.run([&] {
    AcknowledgedKeys written{cluster};
    // The faults of the first round hit the founding, and later ones hit the replacements.
    for (unsigned round = 0; round < 4; ++round) {
      cluster.sleep(1ms * (random() % (1200 + 2000 * round)));
      const uint64_t other = 1 + random() % 4;
      if (round > 0) written.write(other, 2);
      restart_empty(cluster, unlucky);
      cluster.in_world([&] { cluster.cut(other, 1 + other % 4); });
      cluster.sleep(1ms * (random() % 2000));
      stop(cluster, other);
      start(cluster, other);
      cluster.in_world([&] { cluster.world().network().heal(); });
    }
    REQUIRE(becomes_whole(cluster));
    written.write(unlucky, 2);
    written.check(4);
  });
}

TEST_CASE("a founder with other settings than the first one ends, and names them", "[discovery]") {
  Cluster cluster(as_pod);
  cluster.config(2).shards = 1;
  cluster.expects_errors = true;
  cluster.run([&] {
    REQUIRE(cluster.within(10, [&] { return !cluster.errors.empty(); }));
    CHECK(cluster.errors.front().contains("other --founders, --together, --shards or --copies"));
    cluster.config(2).shards = cluster.config(1).shards;
    start(cluster, 2);
    CHECK(becomes_whole(cluster));
  });
}
