// Tests that other clients of a shard are served while one client sends a pipeline of costly commands.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("a client with several round trips waits for one costly unit of a pipeline, not for one in each",
          "[costly]") {
  // Each takes a third of a second, by its price. The script pays that again when it restarts in the lane.
  std::vector<std::string_view> costly{"EVAL", "loadstring(('or '):rep(11500))", "0"};
  const bool only_reads = GENERATE(false, true);
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    if (only_reads) {
      cluster.ask(1, {"EVAL", "for i = 1, 10000 do redis.call('sadd', 's', i) end", "0"});
      costly = {"SINTERCARD", "100"};
      costly.insert(costly.end(), 100, "s");
    }
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    ClientConnection greedy = cluster.connect(leader), modest = cluster.connect(leader);
    std::string pipeline;
    for (int i = 0; i < 8; ++i) protocol::put_command(pipeline, costly);
    REQUIRE(greedy.send_bytes(pipeline));
    cluster.sleep(100ms);
    const Instant begun = cluster.now();
    for (int i = 1; i <= 10; ++i) CHECK(modest.ask({"INCR", "n"})->integer == i);
    CHECK(cluster.now() - begun > 100ms);
    CHECK(cluster.now() - begun < 800ms);
    for (int i = 0; i < 8; ++i) CHECK(greedy.reply()->kind != Reply::Kind::kError);
  });
}

TEST_CASE("a long request that is never finished delays the next one for a second, and shorter ones not at all",
          "[costly]") {
  Cluster cluster([](Config& config) { config.max_memory_bytes = 64 * limits::kMiB; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    ClientConnection stuck = cluster.connect(1);
    REQUIRE(stuck.send_bytes("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8000000\r\n"));
    cluster.sleep(50ms);
    const Instant begun = cluster.now();
    CHECK(cluster.ask(1, {"SET", "k", std::string(70'000, 'v')}).text == "OK");
    CHECK(cluster.now() - begun < 100ms);
    CHECK(cluster.ask(1, {"SET", "k", std::string(600'000, 'v')}).text == "OK");
    CHECK(cluster.now() - begun > 900ms);
    CHECK(cluster.now() - begun < 1600ms);
  });
}
