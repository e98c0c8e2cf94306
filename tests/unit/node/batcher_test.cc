// Tests that clients share entries, forwards and read indexes, and that none of them suffers from another's commands.
#include "core/base/hash.h"
#include "core/store/probes.h"
#include "core/store/sites.h"
#include "core/store/tuning.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr int kRounds = 20;  // the Batcher's pause is drawn, so not every round is joined

// Connections to a node that waits for further clients before it sends a batch.
std::vector<Talker> clients_of_late_node(Cluster& cluster, uint64_t node, size_t count) {
  cluster.in_world([&] { cluster.machine(node).forced_sites().push_back(Site::kLateJoin); });
  std::vector<Talker> clients;
  clients.reserve(count);
  for (size_t i = 0; i < count; ++i) REQUIRE(clients.emplace_back(cluster, node).ask("PING") == "PONG");
  return clients;
}

uint64_t times(Cluster& cluster, Probe probe) { return cluster.world().trace().times_reached(probe); }

uint64_t log_end(Cluster& cluster) { return cluster.replica(leader_of_data(cluster), 2)["log_last"]; }

}  // namespace

TEST_CASE("cheap writes of several clients share an entry, and each client gets its own replies", "[node][joiner]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    std::vector<Talker> clients = clients_of_late_node(cluster, 4, 8);
    const uint64_t before = log_end(cluster);
    for (int round = 1; round <= kRounds; ++round) {
      for (size_t i = 0; i < clients.size(); ++i) clients[i].send(fmt::format("SET k{0} v EX 99; INCRBY n{0} {0}", i));
      for (size_t i = 0; i < clients.size(); ++i) CHECK(clients[i].read(2) == fmt::format("OK; {}", i * round));
    }
    CHECK(log_end(cluster) - before < uint64_t{2} * kRounds);
  });
}

TEST_CASE("other writes, transactions and scripts share entries", "[node][joiner]") {
  with_cluster(one_data_shard, [&](Cluster& cluster) {
    std::vector<Talker> clients = clients_of_late_node(cluster, 4, 4);
    for (const std::string command : {"SET k v GET", "GETSET k v", "LPOP l", "SUNIONSTORE d s", "MULTI; INCR n; EXEC",
                                      "EVAL \"return redis.call('DEL', 'k')\" 1 k", "SET k v; GET k"}) {
      INFO(command);
      const uint64_t before = log_end(cluster);
      for (int round = 0; round < kRounds; ++round) {
        for (Talker& client : clients) client.send(command);
        for (Talker& client : clients) CHECK(!client.read(std::ranges::count(command, ';') + 1).contains("ERR"));
      }
      if (!command.ends_with("GET k"))  // followers skip reads, so they cannot know that a reply is long
        CHECK(log_end(cluster) - before < uint64_t{2} * kRounds);
      else
        CHECK(log_end(cluster) - before == clients.size() * kRounds);
    }
  });
}

TEST_CASE("a command that goes alone does not overtake the pop of a blocked client", "[node][joiner]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    std::vector<Talker> clients = clients_of_late_node(cluster, leader_of_data(cluster), 2);
    for (int round = 0; round < kRounds; ++round) {
      clients[0].send("BLPOP q 0");
      cluster.sleep(100ms);
      CHECK(clients[1].ask("RPUSH q a") == "1");
      REQUIRE(clients[1].ask("LPOP q; LRANGE q 0 -1") == "nil; []");
      CHECK(clients[0].read() == "[q a]");
    }
  });
}

TEST_CASE("a follower answers reads itself, and shows what other nodes have acknowledged", "[node][joiner]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker writer(cluster, leader), reader(cluster, leader % 3 + 1);
    const uint64_t forwarded = times(cluster, Probe::forwarded_to_leader);
    const uint64_t rounds = times(cluster, Probe::read_round_begun);
    for (int round = 0; round < kRounds; ++round) {
      const std::string count = writer.ask("INCR n");
      CHECK(reader.ask("GET n") == count);
    }
    CHECK(times(cluster, Probe::forwarded_to_leader) - forwarded < kRounds / 4);
    CHECK(times(cluster, Probe::read_round_begun) - rounds < kRounds / 4);
  });
}

TEST_CASE("the leader answers for a follower that cannot apply its entries", "[node][joiner]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster), follower = leader % 3 + 1;
    Talker writer(cluster, leader);
    std::vector<Talker> readers = clients_of_late_node(cluster, follower, 2);
    cluster.machine(follower).disk().failures.hang = sim::DiskFailures::Hang::kSyncs;
    for (int round = 0; round < kRounds; ++round) {
      const std::string count = writer.ask("INCR n");
      const Instant begun = cluster.now();
      for (Talker& reader : readers) reader.send("GET n");
      for (Talker& reader : readers) CHECK(reader.read() == count);
      CHECK(cluster.now() - begun < cluster.config(follower).heartbeat_interval);
    }
    CHECK(times(cluster, Probe::joined_batch_left) > 0);
  });
}

TEST_CASE("a joined read that must wait, or follows long replies, is answered at a second attempt", "[node][joiner]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const std::string value(Tuning().batch_reply_bytes + 1, 'v');
    REQUIRE(cluster.ask(1, {"SET", "long", value}).text == "OK");
    std::vector<Talker> clients = clients_of_late_node(cluster, 4, 3);
    for (Talker& client : clients) client.send("GET long");
    for (Talker& client : clients) CHECK((client.read() == value));
    CHECK(times(cluster, Probe::joined_read_deferred) > 0);
  });
}

TEST_CASE("a shard without a majority does not delay the clients of other shards", "[node][joiner]") {
  with_cluster([](Config& config) { config.replication_factor = 1; },
               [](Cluster& cluster) {
                 std::vector<Talker> clients = clients_of_late_node(cluster, 4, 16);
                 const uint64_t dead = cluster.shard(4, 2)["leader"];
                 std::vector<bool> is_lost;
                 for (size_t i = 0; i < clients.size(); ++i) {
                   const auto group = 2 + slot_of(fmt::format("k{}", i)) / 4096;
                   is_lost.push_back(cluster.shard(4, group)["leader"] == dead);
                 }
                 REQUIRE(std::ranges::count(is_lost, true) > 0);
                 crash_node(cluster, dead, sim::CrashKind::kPowerLoss);
                 const Instant begun = cluster.now();
                 for (size_t i = 0; i < clients.size(); ++i) clients[i].send(fmt::format("INCR k{}", i));
                 for (size_t i = 0; i < clients.size(); ++i)
                   if (!is_lost[i]) CHECK(clients[i].read() == "1");
                 CHECK(cluster.now() - begun < cluster.config(4).heartbeat_interval);
               });
}
