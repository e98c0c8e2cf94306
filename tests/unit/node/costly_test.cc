// Tests that other clients of a shard are served while one client sends a pipeline of costly commands.
#include "tests/unit/forms.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

TEST_CASE("a client with several round trips waits for one costly unit of a pipeline, not for one in each",
          "[costly]") {
  // Each command is charged a third of a second. The script is charged again when it restarts in the slow lane.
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

TEST_CASE("a worker waits for one costly unit, also if the costly client's node is faster than the leader",
          "[costly]") {
  const bool has_replica = GENERATE(false, true);
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint32_t leader = cluster.shard(1, 2)["leader"];
    cluster.in_world([&] { cluster.machine(leader).set_work_percent(200); });
    ClientConnection greedy = cluster.connect(has_replica ? leader % 3 + 1 : 4), worker = cluster.connect(leader);
    REQUIRE(worker.ask({"EVAL", "for i = 1, 10000 do redis.call('sadd', 's', i) end", "0"}));
    std::vector<std::string_view> costly{"SINTERSTORE", "result"};
    costly.insert(costly.end(), 100, "s");
    Instant begun = cluster.now();
    REQUIRE(worker.ask(costly)->integer == 10000);
    const Duration one_unit = cluster.now() - begun;
    REQUIRE(one_unit > 400ms);
    const auto units = static_cast<int>(quick_or_full(4, 8));  // more than the worker's three round trips
    std::string pipeline;
    for (int i = 0; i < units; ++i) protocol::put_command(pipeline, costly);
    REQUIRE(greedy.send_bytes(pipeline));
    Duration longest{};
    for (const Instant end = cluster.now() + units * one_unit; (begun = cluster.now()) < end;) {
      REQUIRE(worker.ask({"LPUSH", "waiting", "job"})->integer == 1);
      REQUIRE(worker.ask({"BLMOVE", "waiting", "taken", "RIGHT", "LEFT", "0"})->text == "job");
      REQUIRE(worker.ask({"LREM", "taken", "1", "job"})->integer == 1);
      longest = std::max(longest, cluster.now() - begun);
    }
    CHECK(longest > one_unit / 2);
    CHECK(longest < one_unit * 3 / 2);
    for (int i = 0; i < units; ++i) CHECK(greedy.reply()->integer == 10000);
  });
}

TEST_CASE("a node that is far behind does not let writes wait for its replica when their leader is lost", "[costly]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint32_t leader = cluster.shard(1, 2)["leader"], slow = leader % 3 + 1;
    cluster.ask(leader, {"EVAL", "for i = 1, 10000 do redis.call('sadd', 's', i) end", "0"});
    cluster.in_world([&] { cluster.machine(slow).set_work_percent(500); });
    std::vector<std::string_view> costly{"SINTERSTORE", "result"};
    costly.insert(costly.end(), 100, "s");
    for (int i = 0; i < 10; ++i) cluster.ask(leader, costly);
    ClientConnection greedy = cluster.connect(leader), logged = cluster.connect(slow), lost = cluster.connect(slow);
    REQUIRE(greedy.send(costly));
    cluster.sleep(10ms);
    REQUIRE(logged.send({"INCR", "logged"}));
    cluster.sleep(200ms);
    cluster.in_world([&] { cluster.machine(leader).cpu().pause_until(Duration(600s).count()); });
    CHECK(lost.ask({"INCR", "lost"})->integer == 1);
    CHECK(logged.reply()->text.contains("has been replaced"));
    CHECK(cluster.ask(slow, {"GET", "logged"}).text == "1");
  });
}

TEST_CASE("the cache has room for the largest flat collection while it is in use, however large the process is",
          "[costly]") {
  constexpr size_t kBudget = 16 * limits::kMiB;
  Cluster cluster([](Config& config) {
    config.max_memory_bytes = kBudget;
    config.shards = 1;
    config.cluster_version = kLeastPeerClusterVersion;
    config.entry_version = 3;
    config.process_memory = [](size_t, size_t) { return 2 * kBudget; };
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const auto has_least_cache = [&] {
      return cluster.ask(1, {"INFO", "storage"}).text.contains(fmt::format("cache_limit:{}\r", kBudget / 4));
    };
    REQUIRE(cluster.within(90, has_least_cache));
    cluster.ask(1, {"EVAL", "for i = 1, 80000 do redis.call('zadd', KEYS[1], i, i) end", "1", "z"});
    Duration taken{};
    for (int i = 0; i < 60; ++i, cluster.sleep(200ms)) {
      const Instant begun = cluster.now();
      REQUIRE(cluster.ask(1, {"ZADD", "z", std::to_string(i), "1"}).kind == Reply::Kind::kInteger);
      taken = cluster.now() - begun;
    }
    CHECK(taken < 20ms);  // Loading takes 35 ms.
    CHECK(!has_least_cache());
    CHECK(cluster.within(20, has_least_cache));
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

TEST_CASE("a leader keeps its shard while it applies a request of many words, but not once it has caught up",
          "[costly]") {
  Cluster cluster([](Config& config) {
    config.shards = 1;
    config.max_memory_bytes = 1024 * limits::kMiB;
  });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint32_t leader = cluster.shard(1, 2)["leader"];
    const uint64_t term = cluster.replica(leader, 2)["term"];
    cluster.in_world([&] { cluster.machine(leader).set_work_percent(800); });
    std::vector<std::string> words{"SADD", "s"};
    while (words.size() < 250'002) words.push_back(std::to_string(words.size()));  // they fit into one entry
    const Instant begun = cluster.now();
    REQUIRE(cluster.ask(leader, {words.begin(), words.end()}).integer == 250'000);
    REQUIRE(cluster.now() - begun > 2s);
    CHECK(cluster.replica(leader, 2)["term"] == term);
    cluster.ask(leader, {"SINTERSTORE", "copy", "s", "s"});
    CHECK(cluster.replica(leader, 2)["term"] > term);
  });
}

TEST_CASE("the commands of a pipeline share an entry unless their own values are long", "[costly]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const uint32_t leader = cluster.shard(1, 2)["leader"];
    ClientConnection client = cluster.connect(leader);
    const std::string mebibyte(limits::kMiB, 'v');
    REQUIRE(client.ask({"SETBIT", "bitmap", "100000000", "1"})->integer == 0);
    REQUIRE(client.ask({"RPUSH", "long", mebibyte, mebibyte, mebibyte, mebibyte})->integer == 4);
    cluster.ask(leader, {"EVAL", "for i = 1, 30000 do redis.call('rpush', 'short', i) end", "0"});
    const auto entries_for = [&](const std::vector<std::string_view>& words) {
      const uint64_t before = cluster.replica(leader, 2)["applied"];
      std::string pipeline;
      for (int i = 0; i < 4; ++i) {
        protocol::put_command(pipeline, words);
        protocol::put_command(pipeline, std::vector<std::string_view>{"INCR", "n"});
      }
      REQUIRE(client.send_bytes(pipeline));
      for (int i = 0; i < 8; ++i) REQUIRE(client.reply()->kind != Reply::Kind::kError);
      return cluster.replica(leader, 2)["applied"].get<uint64_t>() - before;
    };
    CHECK(entries_for({"LPOP", "short"}) == 1);
    CHECK(entries_for({"LMPOP", "1", "short", "LEFT", "COUNT", "2"}) == 1);
    CHECK(entries_for({"HGETALL", "absent"}) == 1);
    CHECK(entries_for({"LPOP", "long"}) >= 4);
  });
}
