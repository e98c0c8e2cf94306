// Tests how sorted files reach other nodes as snapshots, and how other nodes replace damaged ones.
#include "core/store/probes.h"
#include "tests/unit/node/cluster.h"
#include "tests/unit/storage/support.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr uint64_t kShard = 2;
constexpr int kKeys = 100;
constexpr size_t kValueBytes = 2000;
constexpr uint64_t kBytesPerSecond = 20'000;

std::string value_of(int i) { return storage::testing::SplitMix(i).bytes(kValueBytes); }

void with_one_shard(Config& config) {
  config.shards = 1;
  config.checkpoint_log_bytes = 20'000;
  config.keep_entries = 0;
}

void with_slow_snapshots(Config& config) {
  with_one_shard(config);
  config.snapshot_chunk_bytes = 1000;
  config.snapshot_bytes_per_second = kBytesPerSecond;
}

// Returns when the files of nodes 1 to 3 have nearly all keys, and no longer change.
void fill(Cluster& cluster) {
  REQUIRE(cluster.serves());
  for (int i = 0; i < kKeys; ++i) REQUIRE(cluster.ask(1, {"SET", fmt::format("k{}", i), value_of(i)}).text == "OK");
  cluster.sleep(2s);
}

void check_keys(Cluster& cluster, uint64_t node) {
  for (int i = 0; i < kKeys; ++i)
    REQUIRE(cluster.within(30, [&] { return cluster.ask(node, {"GET", fmt::format("k{}", i)}).text == value_of(i); }));
}

uint64_t sorted_bytes(Cluster& cluster, uint64_t node) { return cluster.machine(node).disk().contents("sorted").bytes; }
uint64_t times_reached(Cluster& cluster, Probe probe) { return cluster.world().trace().times_reached(probe); }

bool has_caught_up(Cluster& cluster, uint64_t node) {
  const Json replica = cluster.replica(node, kShard);
  return replica.is_object() && replica["applied"] == cluster.replica(3, kShard)["applied"];
}

}  // namespace

TEST_CASE("a snapshot is sent at the rate of snapshot_bytes_per_second", "[node]") {
  Cluster cluster(with_slow_snapshots);
  cluster.run([&] {
    fill(cluster);
    const Instant begun = cluster.now();
    cluster.begin(1, {"MNEME.ADD", "2", "4"});
    REQUIRE(cluster.within(60, [&] { return has_caught_up(cluster, 4); }));
    const uint64_t bytes = sorted_bytes(cluster, 4);
    REQUIRE(bytes > kKeys * kValueBytes * 8 / 10);
    const auto allowed = static_cast<uint64_t>((cluster.now() - begun) / 1ms) * kBytesPerSecond / 1000;
    CHECK(bytes <= allowed);
    CHECK(bytes > allowed * 2 / 3);
  });
}

TEST_CASE("a snapshot that breaks off is continued where it ended", "[node]") {
  Cluster cluster(with_slow_snapshots);
  cluster.run([&] {
    fill(cluster);
    const uint64_t leader = cluster.shard(1, kShard)["leader"];
    const uint64_t whole = sorted_bytes(cluster, leader);
    cluster.begin(1, {"MNEME.ADD", "2", "4"});
    REQUIRE(cluster.within(60, [&] { return sorted_bytes(cluster, 4) > whole * 2 / 3; }));
    // Cut node 4 off from all nodes; otherwise one that reaches it would take the lead, and complete the snapshot.
    for (const uint64_t node : {1, 2, 3}) cluster.in_world([&] { cluster.cut(node, 4); });
    cluster.sleep(30s);  // both sides give the transfer up
    const uint64_t received = sorted_bytes(cluster, 4);
    REQUIRE(received > whole * 2 / 3);
    REQUIRE(received < whole);
    REQUIRE(times_reached(cluster, Probe::snapshot_resumed) == 0);

    cluster.in_world([&] { cluster.world().network().heal(); });
    REQUIRE(cluster.within(60, [&] { return times_reached(cluster, Probe::snapshot_resumed) > 0; }));
    // In simulated time; a whole snapshot would need twice as long.
    CHECK(cluster.within(static_cast<int>(whole / kBytesPerSecond / 2), [&] { return has_caught_up(cluster, 4); }));
    CHECK(sorted_bytes(cluster, 4) == whole);
  });
}

TEST_CASE("the files of a broken snapshot are removed if the log has overtaken it", "[node]") {
  Cluster cluster([](Config& config) {
    with_slow_snapshots(config);
    // These nodes take no checkpoints, so they have no files of their own.
    if (config.id != NodeId(1)) config.checkpoint_log_bytes = 100 * limits::kMiB;
  });
  auto lead = [&](uint64_t node) {
    REQUIRE(cluster.within(30, [&] {
      cluster.ask(1, {"MNEME.TRANSFER", "2", std::to_string(node)});
      return cluster.replica(node, kShard)["role"] == "leader";
    }));
  };
  cluster.run([&] {
    REQUIRE(cluster.serves());
    lead(1);
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
    for (int i = 0; i < kKeys; ++i) REQUIRE(cluster.ask(1, {"SET", fmt::format("k{}", i), value_of(i)}).text == "OK");
    cluster.in_world([&] { cluster.boot(3); });
    REQUIRE(cluster.within(30, [&] { return sorted_bytes(cluster, 3) > 10'000; }));
    lead(2);
    REQUIRE(cluster.within(30, [&] { return has_caught_up(cluster, 2); }));
    REQUIRE(times_reached(cluster, Probe::snapshot_installed) == 0);
    cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kKill); });
    CHECK(cluster.within(30, [&] { return sorted_bytes(cluster, 3) == 0; }));
  });
}

TEST_CASE("a replica that finds a sorted file damaged while it runs is restored by other nodes", "[node]") {
  const bool is_leader = GENERATE(false, true);
  const bool unreadable = GENERATE(false, true);
  INFO("leader: " << is_leader << ", unreadable: " << unreadable);
  Cluster cluster([](Config& config) {
    with_one_shard(config);
    config.max_memory_bytes = 40'000;  // most keys are only in files
  });
  cluster.run([&] {
    fill(cluster);
    const uint64_t leader = cluster.shard(1, kShard)["leader"];
    const uint64_t damaged = is_leader ? leader : leader % 3 + 1;
    cluster.in_world([&] {
      sim::DiskState& disk = cluster.machine(damaged).disk();
      for (uint64_t cause = 1; cause <= 10; ++cause)
        CHECK((unreadable ? disk.make_unreadable(cause, "sorted/group-2-") : disk.rot(cause, "sorted/group-2-")) != "");
      disk.evict();  // the page cache hides bit rot
    });
    // Every replica must read the key to apply this. No reply may say that the key was absent.
    for (int i = 0; i < kKeys; ++i)
      REQUIRE(cluster.within(30, [&] {
        const Reply reply = cluster.ask(4, {"SETNX", fmt::format("k{}", i), "lost"});
        CHECK((reply.kind == Reply::Kind::kError || reply.integer == 0));
        return reply.kind == Reply::Kind::kInteger;
      }));
    REQUIRE(cluster.within(30, [&] { return times_reached(cluster, Probe::suspect_restored_by_leader) == 1; }));
    CHECK(times_reached(cluster, Probe::damaged_replica_emptied) == 1);

    // The restored replica counts towards a majority again.
    cluster.in_world([&] { cluster.machine(damaged % 3 + 1).crash(sim::CrashKind::kKill); });
    check_keys(cluster, damaged);
  });
}

// After a change of the members, an emptied replica knows none of them. Its node has not restarted, so nothing else
// tells the others.
TEST_CASE("an emptied replica is restored although its group has become quiescent meanwhile", "[node]") {
  Cluster cluster([](Config& config) {
    with_one_shard(config);
    config.max_memory_bytes = 40'000;
  });
  cluster.run([&] {
    fill(cluster);
    REQUIRE(cluster.outcome(1, cluster.begin(1, {"MNEME.ADD", "2", "4"})) == "done");
    cluster.sleep(5s);
    cluster.in_world([&] {
      sim::DiskState& disk = cluster.machine(4).disk();
      for (uint64_t cause = 1; cause <= 1000; ++cause) disk.make_unreadable(cause, "sorted/group-2-");
      disk.evict();
      disk.failures.hang = sim::DiskFailures::Hang::kReads;
    });
    // Node 4 must read the keys to apply these, and meets the damage only when the group is quiescent again.
    for (int i = 0; i < kKeys; ++i)
      REQUIRE(cluster.ask(1, {"SETNX", fmt::format("k{}", i), "lost"}).kind == Reply::Kind::kInteger);
    cluster.sleep(3s);
    REQUIRE(times_reached(cluster, Probe::damaged_replica_emptied) == 0);
    cluster.in_world([&] { cluster.machine(4).disk().failures.hang = sim::DiskFailures::Hang::kNone; });
    REQUIRE(cluster.within(30, [&] { return times_reached(cluster, Probe::damaged_replica_emptied) == 1; }));
    CHECK(cluster.within(30, [&] { return times_reached(cluster, Probe::suspect_restored_by_leader) == 1; }));
  });
}
