// Tests that commands which were sent to a paused leader wait for the next leader, not for their deadline.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

TEST_CASE("a command that was sent to a paused leader is answered as soon as there is a new leader", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    constexpr sim::WorldTime kFrozen = 20'000'000'000;
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    const uint64_t asked = leader == 1 ? 2 : 1;
    ClientConnection write = cluster.connect(asked);
    ClientConnection read = cluster.connect(asked);
    REQUIRE(write.ask({"SET", "k", "1"})->text == "OK");
    cluster.in_world([&] { cluster.machine(leader).cpu().pause_until(cluster.world().now() + kFrozen); });
    const Instant frozen = cluster.now();
    REQUIRE(write.send({"INCR", "n"}));
    REQUIRE(read.send({"GET", "k"}));
    const Reply written = *write.reply();
    const std::string value = read.reply()->text;
    const Duration waited = cluster.now() - frozen;
    INFO(written.text << " after " << waited / 1ms << " ms");
    CHECK(written.integer == 1);
    CHECK(value == "1");
    CHECK(waited < 3s);
    cluster.sleep(25s);  // the old leader goes on, and finds the forwarded write
    CHECK(read.ask({"GET", "n"})->text == "1");
  });
}

}  // namespace
