// Tests the shortcuts by which a node saves entries and round trips, and that each is skipped when it cannot be right.
#include "core/store/probes.h"
#include "core/store/tuning.h"
#include "core/transport/client_loads.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

uint64_t count_of(Cluster& cluster, Probe probe) { return cluster.world().trace().times_reached(probe); }

// Nodes 1 to 3 have all four shards. The keys "a" and "b" are in different ones.
void without_balance(Config& config) { config.balance = false; }

uint64_t entries_of_data(Cluster& cluster) {
  cluster.sleep(500ms);
  uint64_t entries = 0;
  for (uint64_t group = 2; group <= 5; ++group) entries += cluster.replica(1, group)["log_last"].get<uint64_t>();
  return entries;
}

}  // namespace

TEST_CASE("scripts and transactions that only read need no entry", "[node][shortcuts]") {
  with_cluster(without_balance, [](Cluster& cluster) {
    REQUIRE(Talker(cluster, 1).ask("MSET a 1 b 2") == "OK");
    for (const uint64_t node : {1, 2, 3}) {
      Talker client(cluster, node);
      const auto read_in_all_forms = [&] {
        CHECK(client.ask("EVAL \"return redis.call('GET', KEYS[1])\" 1 a") == "1");
        CHECK(client.ask("EVAL_RO \"return redis.call('MGET', KEYS[1], KEYS[2])\" 2 a b") == "[1 2]");
        CHECK(client.ask("MULTI; GET a; STRLEN b; EXEC") == "OK; QUEUED; QUEUED; [1 1]");
      };
      // The first calls store the scripts and take locks, which end in the pauses.
      for (int round = 0; round < 24; ++round, cluster.sleep(100ms)) read_in_all_forms();
      const uint64_t before = entries_of_data(cluster);
      for (int round = 0; round < 8; ++round) read_in_all_forms();
      CHECK(entries_of_data(cluster) == before);
    }
  });
}

TEST_CASE("a script that has only read so far writes once when it has to", "[node][shortcuts]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, 4);
    const std::string script = "EVAL \"pcall(redis.call, ARGV[1], KEYS[1]) return redis.call('GET', KEYS[1])\" 1 n ";
    for (int round = 0; round < 4; ++round) CHECK(client.ask(script + "GET") == "nil");
    CHECK(count_of(cluster, Probe::script_read) > 0);
    for (int count = 1; count <= 40; ++count) CHECK(client.ask(script + "INCR") == std::to_string(count));
    CHECK(count_of(cluster, Probe::script_read_declined) <= 3);
  });
}

TEST_CASE("a blocking pop takes an element at once, unless another client waits for it", "[node][shortcuts]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker early(cluster, leader_of_data(cluster)), late(cluster, leader_of_data(cluster));
    CHECK(late.ask("RPUSH q a") == "1");
    CHECK(late.ask("BLPOP q 1") == "[q a]");
    CHECK(count_of(cluster, Probe::pop_served_at_once) == 1);
    early.send("BLPOP q 0");
    cluster.sleep(100ms);
    CHECK(late.ask("RPUSH q b; BLPOP q 0.1") == "1; nil");
    CHECK(early.read() == "[q b]");
  });
}

TEST_CASE("blocking pops that find elements share one entry with their pipeline", "[node][shortcuts]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker worker(cluster, leader);
    const auto entries = [&] { return cluster.replica(leader, 2)["log_last"].get<uint64_t>(); };
    const uint64_t before = entries();
    CHECK(worker.ask("RPUSH q a b; BLMOVE q active LEFT LEFT 0; LREM active 1 a; BRPOP q 0") == "2; a; 1; [q b]");
    CHECK(entries() == before + 1);
  });
}

TEST_CASE("the commands behind a pop that finds nothing wait for it, and run once", "[node][shortcuts]") {
  const bool has_one_shard = GENERATE(true, false);
  const std::string behind = GENERATE("INCR a", "MULTI; INCR a; EXEC", "PING; INCR a", "NOSUCH a; INCR a");
  with_cluster(has_one_shard ? one_data_shard : without_balance, [&](Cluster& cluster) {
    for (const uint64_t node : {1, 2, 3}) {
      Talker worker(cluster, node), other(cluster, 4);
      REQUIRE(other.ask("SET a 0") == "OK");
      worker.send("RPUSH b 1; BLPOP b 0; INCR a; BLPOP b 0; " + behind);
      CHECK(worker.read(3) == "1; [b 1]; 1");
      cluster.sleep(500ms);
      CHECK(other.ask("GET a; RPUSH b 2") == "1; 1");
      CHECK(worker.read() == "[b 2]");
      worker.read(std::ranges::count(behind, ';') + 1);
      CHECK(worker.ask("GET a; BLPOP b 0.1; INCR a") == "2; nil; 3");
    }
    CHECK(count_of(cluster, Probe::pop_taken_back) > 0);
  });
}

TEST_CASE("writes that change nothing need no entry", "[node][shortcuts]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    REQUIRE(Talker(cluster, 1).ask("SET lock mine") == "OK");
    const auto entries = [&] {
      cluster.sleep(500ms);
      return cluster.replica(1, 2)["log_last"].get<uint64_t>();
    };
    for (const uint64_t node : {1, 2, 3}) {
      Talker client(cluster, node);
      const std::string script = "EVAL \"return redis.call('LPOP', KEYS[1])\" 1 q";
      REQUIRE(client.ask(script) == "nil");  // stores it
      const uint64_t before = entries();
      CHECK(client.ask("DEL a b; EXPIRE a 9; GET lock; RPOP q; LMOVE q lock LEFT LEFT") == "0; 0; mine; nil; nil");
      CHECK(client.ask("SET lock yours NX EX 9; SETNX lock yours; SET a 1 XX") == "nil; 0; nil");
      CHECK(client.ask(script) == "nil");
      CHECK(entries() == before);
    }
    // A replica that has not applied the push yet finds the pop idle at first.
    for (int round = 0; round < 20; ++round) {
      Talker pusher(cluster, round % 3 + 1), popper(cluster, round / 3 % 3 + 1);
      CHECK(pusher.ask("RPUSH q job") == "1");
      CHECK(popper.ask("RPOP q; RPOP q") == "job; nil");
    }
  });
}

TEST_CASE("writes go on without a notable pause when either follower hangs", "[node][shortcuts]") {
  const uint64_t step = GENERATE(0, 1);
  with_cluster(one_data_shard, [&](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    Talker client(cluster, leader);
    const auto time_of_writes = [&] {
      const Instant begun = cluster.now();
      for (int round = 0; round < 100; ++round) REQUIRE(client.ask("SET k v") == "OK");
      return cluster.now() - begun;
    };
    const Duration healthy = time_of_writes();
    cluster.machine((leader + step) % 3 + 1).disk().failures.hang = sim::DiskFailures::Hang::kSyncs;
    CHECK(time_of_writes() < healthy * 3 / 2);
  });
}

TEST_CASE("a scan that passes many deleted keys has them compacted away", "[node][shortcuts]") {
  with_cluster(one_data_shard, [](Cluster& cluster) {
    Talker client(cluster, leader_of_data(cluster));
    for (const char* command : {"INCR", "DEL"}) {
      client.ask(
          fmt::format("EVAL \"for i = 1, {} do redis.call('{}', i) end\" 0", 2 * Tuning().passed_tombstones, command));
      CHECK(client.ask("SET last v; KEYS *t") == "OK; [last]");
    }
    const auto is_compacted = [&] {
      CHECK(client.ask("KEYS *t") == "[last]");
      return count_of(cluster, Probe::tombstones_compacted) > 0;
    };
    CHECK(cluster.within(5, is_compacted));
  });
}

TEST_CASE("a node becomes the hub only with nearly all writes, for some time, of plain clients", "[node][shortcuts]") {
  constexpr NodeId kSelf{1}, kPeer{2};
  ClientLoads loads(1s, 100);
  Instant now;
  const auto hub_after = [&](int seconds, int own_rate, bool knows_slots = false, bool can_lead = true) {
    for (; seconds > 0; --seconds) {
      for (int write = 0; write < own_rate; ++write) loads.note_write(knows_slots);
      loads.review(kSelf, now = now + 1s, [&] { return can_lead; });
    }
    return loads.hub();
  };
  CHECK(!hub_after(10, 50));
  CHECK(!hub_after(10, 500, /*knows_slots=*/true));
  CHECK(!hub_after(10, 500, /*knows_slots=*/false, /*can_lead=*/false));
  CHECK(!hub_after(2, 500));
  CHECK(hub_after(1, 500) == kSelf);
  loads.note_rates(kPeer, {9000, 9000});
  CHECK(hub_after(20, 500) == kSelf);
  CHECK(hub_after(20, 500) == kPeer);
  loads.note_silence(kPeer);
  CHECK(hub_after(3, 500) == kSelf);
  CHECK(hub_after(60, 0) == kSelf);
  loads.note_rates(kPeer, {500, 500});
  CHECK(!hub_after(3, 500));
}
