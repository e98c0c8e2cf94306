// Tests that snapshots for a dead node do not hold up those for a live one.
#include "core/store/tuning.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("a new replica gets its snapshot soon although many are queued for a node that has died", "[node]") {
  constexpr uint64_t kShards = 160;
  size_t queued = 0;
  std::function<Usage()> usage_of_n1;
  Cluster cluster([&](Config& config) {
    config.shards = kShards;
    config.checkpoint_log_bytes = 2000;
    config.keep_entries = 0;
    if (config.id == NodeId(1)) config.usage = &usage_of_n1;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    // Node 3 misses so many writes that it needs a snapshot of every shard.
    cluster.in_world([&] { cluster.machine(3).crash(sim::CrashKind::kKill); });
    cluster.sleep(5s);
    ClientConnection writer = cluster.connect(1);
    for (uint64_t i = 0; i < 10 * kShards; ++i)
      REQUIRE(writer.ask({"SET", fmt::format("k{}", i), std::string(1000, 'v')}).value().text == "OK");
    cluster.sleep(5s);
    uint64_t group = 2;
    while (cluster.shard(1, group)["leader"] != 1) ++group;

    // Node 3 returns, and loses power as soon as most of the snapshots of node 1 wait for their turn.
    cluster.in_world([&] {
      cluster.boot(3);
      for (int ms = 0; ms < 10'000 && queued < 5 * limits::kMaxSnapshotTransfers; ++ms) {
        cluster.world().sleep_for(1'000'000);
        queued = usage_of_n1().snapshots;
      }
      cluster.machine(3).crash(sim::CrashKind::kPowerLoss);
    });
    REQUIRE(queued >= 5 * limits::kMaxSnapshotTransfers);

    // The transfers that were under way end at their timeout. The others must not take one timeout after the other.
    const Instant begun = cluster.now();
    CHECK(cluster.outcome(1, cluster.begin(1, {"MNEME.ADD", std::to_string(group), "4"})) == "done");
    CHECK((cluster.now() - begun) / 1s < kRealTuning.snapshot_timeout / 1s + 3);
  });
}
