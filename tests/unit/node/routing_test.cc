// Tests that a connection's commands keep their order, database and outcome on their way to the shards.
#include <regex>

#include "core/kv/replies/refusal.h"
#include "core/store/probes.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("FLUSHALL during a split does not delete the next write of its pipeline", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4), admin(cluster, 1);
    CHECK(client.ask("SET foo v") == "OK");
    admin.send("MNEME.SPLIT 2 AT 8192");
    for (const Instant end = cluster.now() + 1s; cluster.now() < end;)
      REQUIRE(client.ask("GET foo; FLUSHALL; SET foo v") == "v; OK; OK");
    CHECK(cluster.map(4)["shards"].size() == 3);
  });
}

TEST_CASE("a command for all shards that meets the first split locks both shards", "[node][routing]") {
  Cluster cluster(one_data_shard);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    Talker client(cluster, 4), admin(cluster, 1);
    CHECK(client.ask("SET foo v") == "OK");
    admin.send("MNEME.SPLIT 2 AT 8192");
    for (const Instant end = cluster.now() + 1s; cluster.now() < end;) REQUIRE(client.ask("SWAPDB 0 1") == "OK");
  });
  CHECK(cluster.world().trace().times_reached(Probe::shards_locked) > 0);
}

TEST_CASE("commands over all shards keep their place in a pipeline, and their database", "[node][routing]") {
  with_cluster(
      [](Config&) {},
      [](Cluster& cluster) {
        Talker client(cluster, 4);
        CHECK(client.ask("SET zero v; SELECT 5; SET a v; SCAN 0; DEL a; SCAN 0") == "OK; OK; OK; [0 [a]]; 1; [0 []]");
        CHECK(client.ask("MSET foo 1 bar 2; DBSIZE; MGET foo zero; KEYS b*") == "OK; 2; [1 nil]; [bar]");
        CHECK(client.ask("CLIENT INFO").contains(" db=5 "));
        for (uint64_t node = 1; node <= 3; ++node) {
          const std::string keyspace = cluster.ask(node, {"INFO", "keyspace"}).text;
          CHECK((keyspace.contains("db0:keys=1,") && keyspace.contains("db5:keys=2,")));
        }
        CHECK(client.ask("FLUSHDB; DBSIZE; SELECT 0; DBSIZE") == "OK; 0; OK; 1");
      });
}

TEST_CASE("a script exists if any shard has it, and one without keys fits any transaction", "[node][routing]") {
  with_cluster([](Config&) {},
               [](Cluster& cluster) {
                 Talker client(cluster, 4);
                 const std::string sha = client.ask("SCRIPT LOAD return(1)");
                 CHECK(client.ask(fmt::format("SCRIPT EXISTS {0} x; EVALSHA {0} 1 foo", sha)) == "[1 0]; 1");
                 CHECK(client.ask("SCRIPT FLUSH; EVAL return(1) 0; SCRIPT EXISTS " + sha) == "OK; 1; [1]");
                 CHECK(client.ask("MULTI; EVAL return(1) 0; INCR foo; PUBLISH c m; EXEC").ends_with("[1 1 0]"));
               });
}

TEST_CASE("pipelined pops, ranges and scripts share log entries", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    std::string pipeline = "ZADD z 1 a";
    for (int i = 0; i < 16; ++i) pipeline += "; RPOP q; ZRANGE z 0 -1; EVAL return(1) 0";
    const uint64_t before = cluster.replica(leader, 2)["log_last"];
    CHECK(Talker(cluster, leader).ask(pipeline).ends_with("nil; [a]; 1"));
    CHECK(cluster.replica(leader, 2)["log_last"] <= before + 2);
  });
}

TEST_CASE("a write that a follower has sent to a dead leader is executed once, and WATCH goes on", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker writer(cluster, leader % 3 + 1), loser(cluster, leader % 3 + 1);
    CHECK(writer.ask("WATCH other") == "OK");
    CHECK(loser.ask("WATCH n") == "OK");
    crash_node(cluster, leader, sim::CrashKind::kPowerLoss);
    CHECK(writer.ask("MULTI; INCR n; EXEC") == "OK; QUEUED; [1]");
    CHECK(loser.ask("MULTI; INCR n; EXEC") == "OK; QUEUED; nil");
  });
}

TEST_CASE("EXEC executes nothing after a WATCH that has failed", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4);
    cluster.in_world([&] {
      for (uint64_t node = 1; node <= 3; ++node) cluster.cut(4, node);
    });
    CHECK(client.ask("WATCH k").starts_with("CLUSTERDOWN"));
    cluster.in_world([&] { cluster.world().network().heal(); });
    CHECK(client.ask("MULTI; SET k v; EXEC") == "OK; QUEUED; nil");
  });
}

TEST_CASE("the error of an executed script never looks like a refusal", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4);
    const std::string eval = "EVAL \"return {err='EXPIRED '..redis.call('incr','n')}\" 0";
    CHECK(client.ask("MULTI;" + eval + "; EXEC") == "OK; QUEUED; [ERR script: EXPIRED 1]");
    CHECK(client.ask("SESSION RESUME " + client.ask("SESSION OPEN")) == "OK");
    for (int attempt = 0; attempt < 2; ++attempt)
      CHECK(client.ask("SESSION SEQ 1;" + eval) == "OK; ERR script: EXPIRED 2");
  });
}

TEST_CASE("a script's error is its own, even in the words of a refusal", "[node][routing]") {
  const std::string error = GENERATE(as<std::string>(), "ERR session expired", "ERR command exceeded the limit of 5",
                                     kv::error_message_of({kv::Refusal::kOverWork, 5}));
  with_cluster([](Config&) {},
               [&](Cluster& cluster) {
                 int writes = 0;
                 for (uint64_t node = 1; node <= 4; ++node)  // the leader, followers, and a node without a replica
                   for (const char* keys : {"1 foo", "2 foo bar"}) {  // one shard, and two
                     INFO("node " << node << ", keys " << keys);
                     Talker client(cluster, node);
                     const std::string eval =
                         fmt::format("EVAL \"redis.call('incr','foo') return redis.error_reply('{}')\" {}",
                                     std::regex_replace(error, std::regex(";"), "\\x3b"), keys);
                     CHECK(client.ask(eval) == error);
                     CHECK(client.ask("SESSION RESUME " + client.ask("SESSION OPEN")) == "OK");
                     for (const char* opening : {"MULTI", "SESSION SEQ 1; MULTI", "SESSION SEQ 1; MULTI"}) {
                       CHECK(client.ask(opening).ends_with("OK"));
                       CHECK(client.ask(eval) == "QUEUED");
                       CHECK(client.ask("EXEC") == "[" + error + "]");
                     }
                     CHECK(client.ask("GET foo") == std::to_string(writes += 3));
                   }
               });
}

TEST_CASE("a read has Valkey's reply also before the shard's first write", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    for (uint64_t node = 1; node <= 4; ++node)
      CHECK(Talker(cluster, node).ask("BITCOUNT nokey a b") == "ERR value is not an integer or out of range");
  });
}

TEST_CASE("every write has a known outcome while the leader's replica moves to another node", "[node][routing]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    constexpr size_t kClients = 16;
    std::vector<Talker> clients;
    clients.reserve(kClients);
    for (size_t i = 0; i < kClients; ++i) clients.emplace_back(cluster, leader).send("INCR n");
    Talker(cluster, 4).ask(fmt::format("MNEME.MOVE 2 FROM {} TO 4", leader));
    // One client after the other sends its next write, so there always is an entry that is not committed.
    for (const Instant end = cluster.now() + 1s; cluster.now() < end;)
      for (Talker& client : clients) {
        REQUIRE(!client.read().starts_with("UNCERTAIN"));
        client.send("INCR n");
        cluster.sleep(100us);
      }
    CHECK(cluster.replica(leader, 2).is_null());
  });
}
