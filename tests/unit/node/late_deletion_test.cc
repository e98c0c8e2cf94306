// Deletions that a replica applies while it writes a checkpoint.
#include "core/store/probes.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("deletions during a checkpoint cause the next one without a further write", "[node]") {
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.checkpoint_log_bytes = 5 * limits::kMiB;
  });
  sim::World& world = cluster.world();
  std::vector<uint64_t> held;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    world.trace().after_probe = [&](Probe probe, uint32_t) {
      if (probe == Probe::checkpoint_written) world.hold_fiber(held.emplace_back(world.scheduler().current().id()));
    };
    const std::string value(limits::kMiB, 'v');
    for (const char* key : {"a", "b", "c", "d", "e"}) REQUIRE(cluster.ask(1, {"SET", key, value}).text == "OK");
    REQUIRE(cluster.within(5, [&] { return held.size() == 3; }));
    REQUIRE(cluster.ask(1, {"DEL", "a", "b", "c", "d"}).integer == 4);
    cluster.sleep(1s);  // Wait until all replicas have applied the DEL.

    world.trace().after_probe = {};
    for (const uint64_t fiber : held) world.release_fiber(fiber);
    cluster.sleep(2s);
    CHECK(world.trace().times_reached(Probe::checkpoint_completed) == 6);
  });
}
