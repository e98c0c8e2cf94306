// Tests blocking commands through leaders, followers and a node without a replica.
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

Talker blocked(Cluster& cluster, uint64_t node, const std::string& command) {
  Talker client(cluster, node);
  client.send(command);
  cluster.sleep(100ms);
  return client;
}

uint64_t entries(Cluster& cluster) { return cluster.replica(leader_of_data(cluster), 2)["log_last"]; }

}  // namespace

TEST_CASE("waiters of all nodes are served in order of arrival, with one entry each", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker pusher(cluster, 1);
    CHECK(pusher.ask("LLEN q") == "0");
    const uint64_t before = entries(cluster);
    std::vector<Talker> waiters;
    for (const uint64_t node : {4, 2, 1, 3, 4, 1}) waiters.push_back(blocked(cluster, node, "BLPOP other q 0"));
    CHECK(Talker(cluster, 4).ask("BLPOP q 10") == "nil");
    CHECK(pusher.ask("INFO clients").contains("blocked_clients:2\r"));
    CHECK(entries(cluster) == before);

    CHECK(pusher.ask("RPUSH q 0 1 2 3; BLPOP q 0.001") == "4; nil");
    for (size_t i = 0; i < 4; ++i) CHECK(waiters[i].read() == fmt::format("[q {}]", i));
    CHECK(entries(cluster) == before + 5);
  });
}

TEST_CASE("a waiter for two keys leaves the element of its first key to an earlier waiter", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker pusher(cluster, leader);
    CHECK(pusher.ask("LLEN a") == "0");
    for (const std::string pushes : {"RPUSH a 1; RPUSH b 2", "RPUSH b 2; RPUSH a 1"}) {
      Talker first = blocked(cluster, 4, "BLPOP a 5");
      Talker second = blocked(cluster, leader, "BLPOP a b 5");
      CHECK(pusher.ask("MULTI; " + pushes + "; EXEC").ends_with("[1 1]"));
      CHECK(first.read() == "[a 1]");
      CHECK(second.read() == "[b 2]");
    }
  });
}

TEST_CASE("an entry of a stream wakes all readers and one consumer of a group", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker writer(cluster, 1);
    CHECK(writer.ask("XADD s 1 f old; XGROUP CREATE s g $") == "1-0; OK");
    Talker near = blocked(cluster, 2, "XREAD BLOCK 0 STREAMS s $");
    Talker far = blocked(cluster, 4, "XREAD BLOCK 0 STREAMS none s $ $");
    Talker first = blocked(cluster, 4, "XREADGROUP GROUP g a BLOCK 0 STREAMS s >");
    Talker second = blocked(cluster, 3, "XREADGROUP GROUP g b BLOCK 0 STREAMS s >");
    const uint64_t before = entries(cluster);
    CHECK(writer.ask("XADD s 2 f new") == "2-0");
    for (Talker* client : {&near, &far, &first}) CHECK(client->read() == "[[s [[2-0 [f new]]]]]");
    cluster.sleep(3s);
    CHECK(entries(cluster) == before + 2);
    CHECK(writer.ask("XGROUP DESTROY s g") == "1");
    CHECK(second.read().starts_with("NOGROUP"));
  });
}

TEST_CASE("waiters keep their order through a failover, a split and a move", "[node][blocking]") {
  const auto kind = GENERATE(sim::CrashKind::kKill, sim::CrashKind::kPowerLoss);
  with_cluster(one_data_shard, [&](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    const uint64_t follower = leader % 3 + 1;
    std::vector<Talker> waiters;
    for (const uint64_t node : {uint64_t{4}, follower, uint64_t{4}, follower})
      waiters.push_back(blocked(cluster, node, "BLPOP foo 0"));
    Talker crossing = blocked(cluster, 4, "BLPOP foo bar 0");
    Talker impatient = blocked(cluster, 4, "BLPOP foo 0.3");
    const auto serves = [&](size_t waiter) {
      cluster.sleep(4s);
      CHECK(Talker(cluster, follower).ask("RPUSH foo x") == "1");
      return waiters[waiter].read() == "[foo x]";
    };

    crash_node(cluster, leader, kind);
    CHECK(impatient.read() == "nil");
    CHECK(serves(0));
    cluster.in_world([&] { cluster.boot(leader); });
    CHECK(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
    CHECK(Talker(cluster, follower).ask("RPUSH bar y") == "1");
    CHECK(crossing.read() == "[bar y]");
    CHECK(serves(1));
    const std::string from = cluster.shard(4, 3)["leader"].dump();
    CHECK(cluster.outcome(4, cluster.begin(4, {"MNEME.MOVE", "3", "FROM", from, "TO", "4"})) == "done");
    CHECK(serves(2));
  });
}

TEST_CASE("nothing is popped for a waiter that has gone", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker admin(cluster, 2);
    blocked(cluster, 2, "BLPOP q 0; PING");  // closes its connection
    Talker killed = blocked(cluster, 2, "CLIENT ID; BLPOP q 0");
    Talker unblocked = blocked(cluster, 2, "CLIENT ID; BLPOP q 0; BLPOP q 0");
    const Talker on_dead_node = blocked(cluster, 4, "BLPOP q 0");
    Talker last = blocked(cluster, 3, "BLPOP q 0");
    const std::string unblock = "CLIENT UNBLOCK " + unblocked.read();
    CHECK(admin.ask(unblock) == "1");
    CHECK(unblocked.read() == "nil");
    CHECK(admin.ask(unblock + " ERROR") == "1");
    CHECK(unblocked.read().starts_with("UNBLOCKED"));
    CHECK(admin.ask(unblock) == "0");
    crash_node(cluster, 4, sim::CrashKind::kPowerLoss);
    CHECK(admin.ask("CLIENT KILL ID " + killed.read() + "; RPUSH q x") == "1; 1");
    CHECK(killed.read() == "closed");
    CHECK(last.read() == "[q x]");
  });
}

TEST_CASE("a waiter ignores other databases and types, and a read sees the end of a chain of moves",
          "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker client(cluster, leader);
    Talker first = blocked(cluster, leader, "BLMOVE a b LEFT LEFT 0");
    Talker second = blocked(cluster, leader, "BLMOVE b c LEFT LEFT 0");
    CHECK(client.ask("SET a text; SELECT 1; RPUSH a x") == "OK; OK; 1");
    CHECK(client.ask("LLEN a") == "1");
    CHECK(client.ask("SELECT 0; SWAPDB 0 1") == "OK; OK");
    CHECK(client.ask("LLEN a; LLEN b; LLEN c") == "0; 0; 1");
    CHECK(first.read() + second.read() == "xx");
  });
}

TEST_CASE("a numbered blocking command does not wait, and its retry pops nothing", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4);
    CHECK(client.ask("SESSION RESUME " + client.ask("SESSION OPEN")) == "OK");
    CHECK(client.ask("SESSION SEQ 1; BLPOP q 0; RPUSH q a b") == "OK; nil; 2");
    for (int attempt = 0; attempt < 2; ++attempt) CHECK(client.ask("SESSION SEQ 2; BLPOP q 0") == "OK; [q a]");
  });
}

// A deposed leader can queue a waiter although the key has had another type all the time.
TEST_CASE("a timeout does not take a key of another type for an empty one", "[node][blocking]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker writer(cluster, 1);
    CHECK(writer.ask("LLEN q") == "0");
    Talker waiter = blocked(cluster, 2, "BLPOP q 1");
    CHECK(writer.ask("SET q text") == "OK");
    CHECK(waiter.read().starts_with("WRONGTYPE"));
  });
}

TEST_CASE("if a key is not in memory, one attempt shows all its waiters that it is empty", "[node][blocking]") {
  const auto without_cache = [](Config& config) {
    one_data_shard(config);
    config.max_memory_bytes = 1;
    config.cluster_version = kLeastPeerClusterVersion;
    config.entry_version = 3;  // later, the first attempt notes its consumer, and so leaves the stream in memory
  };
  with_cluster(without_cache, [](Cluster& cluster) {
    Talker writer(cluster, 1);
    CHECK(writer.ask("XGROUP CREATE s g 0 MKSTREAM; XGROUP CREATECONSUMER s g c") == "OK; 1");
    CHECK(writer.ask("SET filler " + std::string(10'000, 'x')) == "OK");
    cluster.sleep(6s);  // until the stream is only in a file
    const uint64_t before = entries(cluster);
    std::vector<Talker> waiters;
    for (const uint64_t node : {1, 2, 3, 4})
      waiters.push_back(blocked(cluster, node, "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >"));
    // Each waiter tries once on arrival. A grant for any but the first could take an entry that arrives meanwhile.
    CHECK(entries(cluster) == before + waiters.size() + 1);
    CHECK(writer.ask("XADD s 1 f v; XADD s 2 f v; XADD s 3 f v; XADD s 4 f v") == "1-0; 2-0; 3-0; 4-0");
    for (size_t i = 0; i < waiters.size(); ++i) CHECK(waiters[i].read() == fmt::format("[[s [[{}-0 [f v]]]]]", i + 1));
  });
}
