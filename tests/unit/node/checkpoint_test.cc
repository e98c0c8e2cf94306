// Tests what a node does with damaged checkpoints, and with the files of replicas that have moved to another node.
//
// Unless a test says otherwise, nodes 1 to 3 each have a replica of groups 2 to 5, and node 4 has none (cluster.h).
#include "core/store/probes.h"
#include "core/store/tuning.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr int kKeys = 40;  // enough for several keys in each of the four shards
// Groups of the test with a split: the cluster has one shard, so the split child gets the next number.
constexpr uint64_t kParent = 2;
constexpr uint64_t kChild = 3;

std::string key_of(int i) { return fmt::format("k{}", i); }

// Writes all keys through node 1.
void set_all(Cluster& cluster, const std::string& value) {
  for (int i = 0; i < kKeys; ++i)
    CHECK(cluster.within(30, [&] {
      const auto reply = cluster.try_to_ask(1, {"SET", key_of(i), value});
      return reply && reply->text == "OK";
    }));
}

// Checks that the node soon returns `value` for every key.
void check_all(Cluster& cluster, uint64_t node, const std::string& value) {
  for (int i = 0; i < kKeys; ++i) {
    INFO(key_of(i));
    CHECK(cluster.within(30, [&] {
      const auto reply = cluster.try_to_ask(node, {"GET", key_of(i)});
      return reply && reply->text == value;
    }));
  }
}

// How often any node has reached the probe.
uint64_t times_reached(Cluster& cluster, Probe probe) { return cluster.world().trace().times_reached(probe); }

bool has_checkpoint(Cluster& cluster, uint64_t node, uint64_t group) {
  const Json replica = cluster.replica(node, group);
  return replica.is_object() && replica["checkpoint"] != 0;
}

// Waits until the group's directory has only its newest checkpoint, so that a damaged file must be that one.
void wait_for_checkpoint(Cluster& cluster, uint64_t node, uint64_t group) {
  REQUIRE(cluster.within(30, [&] { return has_checkpoint(cluster, node, group); }));
  cluster.sleep(2s);
  REQUIRE(cluster.machine(node).disk().contents(fmt::format("group-{}", group)).files == 1);
}

}  // namespace

TEST_CASE("a replica with a damaged checkpoint is restored by other nodes, while its node serves its other shards",
          "[node]") {
  for (bool unreadable : {false, true}) {
    INFO("unreadable: " << unreadable);
    Cluster cluster([](Config& config) { config.checkpoint_log_bytes = 512; });
    cluster.run([&] {
      REQUIRE(cluster.serves());
      set_all(cluster, "first");
      wait_for_checkpoint(cluster, 2, 3);
      cluster.in_world([&] {
        sim::DiskState& disk = cluster.machine(2).disk();
        // "" would mean that there was nothing to damage.
        CHECK((unreadable ? disk.make_unreadable(1, "group-3/") : disk.rot(1, "group-3/")) != "");
        cluster.machine(2).crash(sim::CrashKind::kPowerLoss);
      });
      // While node 1 is down, only node 3 has the data of group 3. That is no majority, so the replica on node 2 cannot
      // be restored yet. All other shards have a majority: nodes 2 and 3.
      cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kKill); });
      cluster.in_world([&] { cluster.boot(2); });
      int served = 0;
      for (int i = 0; i < kKeys; ++i) {
        const auto reply = cluster.try_to_ask(3, {"GET", key_of(i)});
        served += reply && reply->text == "first";
      }
      CHECK(cluster.within(10, [&] {
        const Json replica = cluster.replica(2, 3);
        return replica.is_object() && replica["applied"] == 0;  // exists, and is empty
      }));
      CHECK(served > 0);
      CHECK(served < kKeys);
      cluster.in_world([&] { cluster.boot(1); });
      check_all(cluster, 3, "first");
      CHECK(cluster.within(30, [&] {
        return cluster.replica(2, 3).is_object() &&
               cluster.replica(2, 3)["applied"] == cluster.replica(3, 3)["applied"];
      }));
      // The restored replica counts towards a majority again.
      cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kKill); });
      check_all(cluster, 2, "first");
    });
    CHECK(times_reached(cluster, Probe::suspect_restored_by_leader) == 1);
  }
}

// Without a checkpoint, a restart recreates the child from its parent's checkpoint and log. The damage prevents that.
TEST_CASE("other nodes restore a damaged parent and its split child that has no checkpoint", "[node]") {
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.checkpoint_log_bytes = 512;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    set_all(cluster, "first");
    wait_for_checkpoint(cluster, 2, kParent);
    // The full disk prevents a checkpoint of the child.
    cluster.in_world([&] { cluster.machine(2).disk().failures.full = true; });
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
    set_all(cluster, "second");
    REQUIRE(cluster.within(30, [&] { return cluster.replica(2, kChild).is_object(); }));
    REQUIRE_FALSE(has_checkpoint(cluster, 2, kChild));
    cluster.in_world([&] {
      CHECK(cluster.machine(2).disk().rot(1, "group-2/") != "");
      cluster.machine(2).crash(sim::CrashKind::kPowerLoss);
      cluster.machine(2).disk().failures.full = false;
    });
    cluster.in_world([&] { cluster.boot(2); });
    for (uint64_t group : {kParent, kChild}) {
      INFO("group " << group);
      CHECK(cluster.within(30, [&] {
        const Json here = cluster.replica(2, group);
        return here.is_object() && here["applied"] == cluster.replica(3, group)["applied"];
      }));
    }
    cluster.in_world([&] { cluster.machine(1).crash(sim::CrashKind::kKill); });
    check_all(cluster, 2, "second");
  });
  CHECK(times_reached(cluster, Probe::split_lost) == 1);
  CHECK(times_reached(cluster, Probe::suspect_restored_by_leader) == 2);
}

TEST_CASE("a node does not start if its damaged checkpoint is the only copy, and names the file", "[node]") {
  Cluster cluster([](Config& config) {
    config.replication_factor = 1;
    config.checkpoint_log_bytes = 512;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    set_all(cluster, "first");
    const uint64_t holder = cluster.holders(4, 3).at(0);  // node 4's map names the only node with group 3
    wait_for_checkpoint(cluster, holder, 3);
    Result<void> result;
    bool ended = false;
    cluster.in_world([&] {
      // Each call damages a random file. Older checkpoints may still exist, because their removal is not durable, so
      // damage enough files to hit the newest one, too.
      for (uint64_t cause = 1; cause <= 20; ++cause)
        CHECK(cluster.machine(holder).disk().make_unreadable(cause, "group-3/") != "");
      cluster.machine(holder).crash(sim::CrashKind::kPowerLoss);
    });
    cluster.in_world([&] {
      cluster.run_on(holder, [&](Env& env) -> Result<void> {
        result = run_node(env, cluster.config(holder));
        ended = true;
        return {};
      });
    });
    REQUIRE(cluster.within(30, [&] { return ended; }));
    REQUIRE_FALSE(result.has_value());
    CHECK(result.error().code == ErrorCode::kCorrupt);
    CHECK_THAT(result.error().message,
               Catch::Contains("group-3/checkpoint-") &&
                   Catch::Contains("no other node has a copy: restore a backup into a new node"));
  });
}

TEST_CASE("a node removes the files of a replica that has moved away, also if they are left from before a restart",
          "[node]") {
  Cluster cluster([](Config& config) { config.checkpoint_log_bytes = 512; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    set_all(cluster, "first");
    wait_for_checkpoint(cluster, 2, 3);
    sim::DiskState& disk = cluster.machine(2).disk();
    CHECK(disk.contains("group-3"));
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.MOVE", "3", "FROM", "2", "TO", "4"})) == "done");
    CHECK(cluster.within(10, [&] { return !disk.contains("group-3"); }));
    CHECK(disk.contains("group-4"));

    // Put a file back, as if the node had ended before it could remove the directory.
    cluster.in_world([&] { cluster.machine(2).crash(sim::CrashKind::kKill); });
    cluster.in_world([&] {
      cluster.run_on(2, [](Env& env) -> Result<void> {
        TRY(env.disk.make_dir("group-3"));
        auto file = TRY(env.disk.open("group-3/checkpoint-0000000000000001", env::OpenMode::kCreate));
        return file->write_and_sync(0, as_bytes("left"));
      });
    });
    cluster.sleep(1s);
    cluster.in_world([&] { cluster.boot(2); });
    CHECK(cluster.within(10, [&] { return !disk.contains("group-3"); }));
    CHECK(disk.contains("group-4"));
  });
}

TEST_CASE("a shard with megabytes of scripts and few keys takes no checkpoint for each write", "[node]") {
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.replication_factor = 1;
    config.checkpoint_log_bytes = limits::kMiB;
    config.segment_bytes = 8 * limits::kMiB;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string script = "--" + std::string(Tuning().least_freed_bytes, 'x');
    const uint64_t holder = cluster.holders(4, 2).at(0);
    REQUIRE(cluster.ask(holder, {"SCRIPT", "LOAD", script}).text.size() == 40);
    wait_for_checkpoint(cluster, holder, 2);
    const uint64_t before = times_reached(cluster, Probe::checkpoint_completed);
    set_all(cluster, "value");
    CHECK(times_reached(cluster, Probe::checkpoint_completed) == before);
  });
}

TEST_CASE("on a full disk, small checkpoints wait for a slow merge, and follow it", "[node]") {
  constexpr uint64_t kShard = 2;
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    set_all(cluster, "value");
    REQUIRE(cluster.ask(3, {"SAVE"}).text == "OK");
    sim::DiskState& disk = cluster.machine(3).disk();
    cluster.in_world([&] { disk.failures.space = disk.bytes_used(); });
    REQUIRE(cluster.within(30, [&] { return cluster.ask(3, {"INFO", "storage"}).text.contains("disk_full:1"); }));
    const uint64_t files_before = disk.contents("sorted").files;
    cluster.in_world([&] { disk.failures.hang = sim::DiskFailures::Hang::kReads; });
    for (int i = 0; i < kKeys; ++i) {
      CHECK(cluster.ask(1, {"DEL", key_of(i)}).integer == 1);
      cluster.sleep(10ms);
      cluster.ask(3, {"BGSAVE"});
    }
    CHECK(disk.contents("sorted").files <= files_before + 2 * Tuning().merge_runs);
    const Json waiting = cluster.replica(3, kShard);
    CHECK(waiting["checkpoint"] < waiting["applied"]);
    cluster.in_world([&] { disk.failures.hang = sim::DiskFailures::Hang::kNone; });
    CHECK(cluster.within(30, [&] { return cluster.replica(3, kShard)["checkpoint"] >= waiting["applied"]; }));
  });
}

TEST_CASE("a split child without a checkpoint needs no reserve for the files that it shares", "[node]") {
  constexpr size_t kValueBytes = 100'000;
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.segment_bytes = 256 * limits::kKiB;
  });
  cluster.run([&] {
    const auto room = [&] {
      const std::string info = cluster.ask(2, {"INFO", "storage"}).text;
      const auto field = [&](std::string_view name) { return std::stoull(info.substr(info.find(name) + name.size())); };
      return field("disk_needed_bytes:") + field("disk_reserve_bytes:");
    };
    REQUIRE(cluster.serves());
    set_all(cluster, std::string(kValueBytes, 'v'));
    cluster.sleep(1s);  // until the follower has applied all values, so that SAVE puts them into files
    REQUIRE(cluster.ask(2, {"SAVE"}).text == "OK");
    // In slot 15495. A child with nothing to flush would count as flushed even on a full disk.
    REQUIRE(cluster.ask(1, {"SET", "a", "short"}).text == "OK");
    cluster.sleep(2min);  // until the reserve has shrunk
    const uint64_t before = room();
    cluster.in_world([&] { cluster.machine(2).disk().failures.full = true; });  // prevents the child's checkpoint
    REQUIRE(cluster.outcome(4, cluster.begin(4, {"MNEME.SPLIT", "2", "AT", "8192"})) == "done");
    REQUIRE(cluster.within(30, [&] { return cluster.replica(2, kChild).is_object(); }));
    REQUIRE_FALSE(has_checkpoint(cluster, 2, kChild));
    CHECK(room() < before + kValueBytes);
  });
}
