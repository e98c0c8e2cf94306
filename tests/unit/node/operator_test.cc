// Tests the commands of operators: each is carried out, or refused with a reason and without an effect.
#include "core/control/reconciler.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

// The parts of the shard map that operators change.
Json shape(Cluster& cluster, uint64_t node) {
  Json map = cluster.map(node);
  map.erase("version");
  for (Json& one : map["nodes"])
    for (const char* key : {"silent_ms", "alive"}) one.erase(key);
  for (Json& one : map["shards"])
    for (const char* key : {"leader", "term", "epoch", "bytes", "writes_per_second"}) one.erase(key);
  return map;
}

std::string refused(Cluster& cluster, uint64_t node, std::vector<std::string_view> words) {
  const Json before = shape(cluster, node);
  const Reply reply = cluster.ask(node, words);
  REQUIRE(reply.kind == Reply::Kind::kError);
  CHECK(shape(cluster, node) == before);
  return reply.text;
}

bool holds(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

}  // namespace

TEST_CASE("operators can split and move shards, transfer leadership, and add and remove replicas, through any node",
          "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    CHECK(cluster.shard(2, 2)["slots"] == "0-4095");
    const int64_t split = cluster.begin(4, {"mneme.split", "2", "at", "1000"});
    CHECK(cluster.outcome(4, split) == "done");
    CHECK(cluster.shard(4, 2)["slots"] == "0-999");
    CHECK(cluster.shard(4, 6)["slots"] == "1000-4095");
    CHECK(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2"})) == "done");
    CHECK(cluster.shard(4, 7)["slots"] == "500-999");

    CHECK(cluster.outcome(3, cluster.begin(3, {"MNEME.MOVE", "3", "FROM", "1", "TO", "4"})) == "done");
    CHECK(cluster.holders(3, 3) == std::vector<uint64_t>{2, 3, 4});
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.ADD", "3", "1"})) == "done");
    CHECK(cluster.holders(1, 3).size() == 4);
    const std::string transferee = cluster.shard(1, 3)["leader"] == 4 ? "2" : "4";
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.TRANSFER", "3", transferee})) == "done");
    CHECK(cluster.within(10, [&] { return cluster.shard(1, 3)["leader"] == std::stoi(transferee); }));
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.REMOVE", "3", "4"})) == "done");
    CHECK(cluster.holders(1, 3) == std::vector<uint64_t>{1, 2, 3});
    // The map remembers only the last operation of a shard.
    CHECK(cluster.outcome(4, split) == "ended");
  });
}

// The cluster is being founded, so some shards serve before others.
TEST_CASE("a command over several slots that replies CLUSTERDOWN was executed in none of them", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    int not_done = 0;
    bool done = false;
    for (int round = 0; !done && round < 2000; ++round) {
      std::vector<std::string> words = {"MSET"};
      for (int key = 0; key < 8; ++key) {
        words.push_back(fmt::format("k{}.{}", round, key));
        words.push_back("x");
      }
      auto reply = cluster.try_to_ask(1 + round % 3, {words.begin(), words.end()});
      if (!reply) {
        cluster.sleep(5ms);
        continue;
      }
      done = reply->text == "OK";
      if (!reply->text.starts_with("CLUSTERDOWN")) continue;
      ++not_done;
      REQUIRE(cluster.serves());
      for (int key = 0; key < 8; ++key) {
        const std::string name = fmt::format("k{}.{}", round, key);
        CHECK(cluster.ask(1, {"EXISTS", name}).integer == 0);
      }
    }
    CHECK(done);
    INFO(not_done << " were not done");
  });
}

TEST_CASE("a refused command changes nothing, and its error says why and what to do", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    auto says = [&](std::vector<std::string_view> words, std::string_view sentence) {
      const std::string text = refused(cluster, 2, words);
      INFO(text);
      CHECK(holds(text, sentence));
    };
    says({"MNEME.SPLIT", "99"}, "ERR shard 99 is unknown; `mneme cluster status` lists the shards");
    says({"MNEME.SPLIT", "two"}, "ERR a shard's number must be a whole number from 1 on, not 'two'");
    says({"MNEME.SPLIT", "2", "AT", "16384"}, "ERR there is no slot 16384");
    says({"MNEME.SPLIT", "2", "AT", "9000"}, "REFUSED slot 9000 does not divide shard 2");
    says({"MNEME.SPLIT", "1"}, "REFUSED shard 1 has the shard map and no slots");
    says({"MNEME.SPLIT", "DRYRUN"}, "ERR syntax error; write MNEME.SPLIT group");
    says({"MNEME.MOVE", "2", "TO", "1", "FROM", "4"}, "ERR syntax error; write MNEME.MOVE group FROM node TO node");
    says({"MNEME.MOVE", "2", "FROM", "1", "TO", "9"}, "ERR node 9 is unknown; `mneme cluster status` lists the nodes");
    says({"MNEME.MOVE", "2", "FROM", "4", "TO", "1"}, "REFUSED node 4 has no replica of shard 2");
    says({"MNEME.ADD", "2", "1"}, "REFUSED node 1 has a replica of shard 2 already");
    says({"MNEME.REMOVE", "2", "1"}, "REFUSED shard 2 has 3 voters, and the replication factor is 3");
    says({"MNEME.TRANSFER", "2", "4"}, "REFUSED node 4 has no vote in shard 2");
    says({"MNEME.FORGET", "1"}, "REFUSED node 1 has 5 replicas; move them with `mneme cluster drain` first");
    says({"MNEME.COPIES", "9"}, "REFUSED 4 nodes are up, too few for 9 replicas");
    says({"MNEME.COPIES", "0"}, "ERR the replication factor must be a whole number from 1 on");
    says({"MNEME.OPERATION", "50"}, "ERR operation 50 is unknown to this node");
    // DRYRUN gives the same errors, and does not carry out what would be accepted.
    says({"MNEME.SPLIT", "2", "AT", "9000", "DRYRUN"}, "REFUSED slot 9000 does not divide shard 2");
    const Json before = shape(cluster, 2);
    CHECK(cluster.ask(2, {"MNEME.MOVE", "2", "FROM", "1", "TO", "4", "DRYRUN"}).text == "OK");
    CHECK(cluster.ask(2, {"MNEME.DRAIN", "4", "DRYRUN"}).text == "OK");
    CHECK(shape(cluster, 2) == before);
  });
}

TEST_CASE("the second of two conflicting operations is refused, and a repeated request returns the same operation",
          "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const int64_t first = cluster.begin(1, {"MNEME.MOVE", "2", "FROM", "1", "TO", "4"});
    CHECK(cluster.begin(1, {"MNEME.MOVE", "2", "FROM", "1", "TO", "4"}) == first);
    // Node 3 may not know of the operation yet, but the meta group does.
    const std::string text = refused(cluster, 3, {"MNEME.MOVE", "2", "FROM", "2", "TO", "4"});
    INFO(text);
    CHECK(holds(text, fmt::format("REFUSED operation {} on shard 2 (move n1 to n4) has not ended", first)));
    CHECK(cluster.outcome(1, first) == "done");
  });
}

TEST_CASE("a node can be drained step by step, and then forgotten", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    CHECK(cluster.ask(1, {"MNEME.DRAIN", "3"}).text == "OK");
    CHECK(cluster.within(10, [&] { return cluster.map(4)["nodes"][2]["state"] == "draining"; }));
    CHECK(cluster.ask(1, {"MNEME.DRAIN", "3", "STOP"}).text == "OK");
    REQUIRE(cluster.within(10, [&] { return cluster.map(4)["nodes"][2]["state"] == "up"; }));
    CHECK(cluster.ask(4, {"MNEME.DRAIN", "3"}).text == "OK");
    CHECK(holds(refused(cluster, 4, {"MNEME.DRAIN", "2"}),
                "REFUSED without node 2 only 2 nodes are up, too few for 3 replicas"));
    REQUIRE(cluster.within(10, [&] { return cluster.map(1)["nodes"][2]["state"] == "draining"; }));
    const Reply plan = cluster.ask(1, {"MNEME.PLAN"});
    REQUIRE(!plan.elements.empty());
    CHECK(holds(plan.elements[0].text, "from n3 to n4"));
    bool begun = false;
    CHECK(cluster.within(120, [&] {
      for (const Reply& one : cluster.ask(1, {"MNEME.REBALANCE", "FROM", "3"}).elements) {
        begun |= one.text.starts_with("operation ");
        CHECK((one.text.starts_with("operation ") || one.text.starts_with("refused: ")));
      }
      for (uint64_t group = 1; group <= 5; ++group)
        for (uint64_t holder : cluster.holders(1, group))
          if (holder == 3) return false;
      return true;
    }));
    CHECK(begun);
    cluster.expects_errors = true;
    CHECK(cluster.within(10, [&] { return cluster.ask(1, {"MNEME.FORGET", "3"}).text == "OK"; }));
    CHECK(cluster.within(10, [&] { return cluster.map(2)["nodes"][2]["state"] == "removed"; }));
    CHECK_FALSE(cluster.map(2)["nodes"][2].contains("silent_ms"));
    REQUIRE(cluster.within(10, [&] { return cluster.errors.size() == 1; }));
    CHECK(cluster.errors[0].contains("node 3, which was removed"));
  });
}

TEST_CASE("MNEME.STATUS describes every group of a node, and MNEME.MAP the cluster", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    size_t led = 0;
    for (uint64_t node = 1; node <= 3; ++node) {
      const Json status = cluster.status(node);
      CHECK(status["node"] == node);
      CHECK(status["ready"] == true);
      CHECK(status["address"] == fmt::format("n{}:6399", node));
      REQUIRE(status["groups"].size() == 5);
      for (const Json& group : status["groups"]) {
        CHECK(group["members"].size() == 3);
        CHECK(group["members"][0].contains("match") == (group["role"] == "leader"));
        led += group["role"] == "leader";
      }
    }
    CHECK(led == 5);
    CHECK(cluster.status(4)["node"] == 4);
    CHECK(cluster.status(4)["groups"].empty());
    const Json map = cluster.map(4);
    CHECK(map["copies"] == 3);
    CHECK(map["balance"] == false);
    CHECK(map["shards"][4]["slots"] == "12288-16383");
  });
}

// The removal would leave two voters, one of which is dead. While it is pending, the dead voter could not be removed
// either.
TEST_CASE("a removal that would leave too few running voters is abandoned, and another one can follow", "[node]") {
  Cluster cluster([](Config& config) {
    config.replication_factor = 2;
    config.lost_after = 5s;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.outcome(1, cluster.begin(1, {"MNEME.ADD", "2", "4"})) == "done");
    const std::vector<uint64_t> holders = cluster.holders(1, 2);
    REQUIRE(holders.size() == 3);
    REQUIRE(holders.back() == 4);
    cluster.in_world([&] { cluster.machine(4).crash(sim::CrashKind::kKill); });
    cluster.sleep(3s);
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    const std::string other = std::to_string(holders[0] == leader ? holders[1] : holders[0]);
    const int64_t removal = cluster.begin(1, {"MNEME.REMOVE", "2", other});
    cluster.sleep(1s);
    CHECK(refused(cluster, 1, {"MNEME.REMOVE", "2", "4"}).starts_with("REFUSED operation"));
    CHECK(cluster.outcome(1, removal) == "abandoned");
    CHECK(cluster.holders(1, 2) == holders);
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.REMOVE", "2", "4"})) == "done");
    CHECK(cluster.holders(1, 2).size() == 2);
  });
}

TEST_CASE("a node that has confirmed a change of nodes or copies has it in its map", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(cluster.ask(4, {"MNEME.COPIES", "2"}).text == "OK");
    CHECK(cluster.map(4)["copies"] == 2);
    REQUIRE(cluster.ask(4, {"MNEME.DRAIN", "4"}).text == "OK");
    CHECK(cluster.map(4)["nodes"][3]["state"] == "draining");
    const uint64_t follower = cluster.shard(1, 1)["leader"] == 1 ? 2 : 1;
    cluster.expects_errors = true;  // node 4 ends
    REQUIRE(cluster.ask(follower, {"MNEME.FORGET", "4"}).text == "OK");
    CHECK(cluster.map(follower)["nodes"][3]["state"] == "removed");
  });
}
