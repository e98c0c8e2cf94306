// Tests pipelines that use much more than a node has in memory.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

void with_small_cache(Config& config) {
  config.shards = 1;
  config.max_memory_bytes = 4 * limits::kMiB;
}

size_t cache_bytes(Cluster& cluster, uint64_t node) {
  constexpr std::string_view kName = "\ncache_bytes:";
  const std::string info = cluster.ask(node, {"INFO", "storage"}).text;
  return std::stoull(info.substr(info.find(kName) + kName.size()));
}

// Sends the commands in one write, so that they form one batch.
std::unique_ptr<env::Stream> send_together(Cluster& cluster, uint64_t node,
                                           const std::vector<std::vector<std::string>>& commands) {
  std::string bytes;
  for (const auto& words : commands)
    protocol::put_command(bytes, std::vector<std::string_view>(words.begin(), words.end()));
  bytes += "QUIT\r\n";
  auto stream = cluster.env().network.connect({fmt::format("n{}", node), 6399}).value();
  REQUIRE(stream->write(as_bytes(bytes)));
  return stream;
}

std::string all_replies(env::Stream& stream) {
  std::string replies;
  while (env::read_more(stream, replies).value_or(0) != 0) continue;
  return replies;
}

}  // namespace

TEST_CASE("a pipeline on large hashes keeps only a few of them in memory", "[node]") {
  const bool writes = GENERATE(false, true);
  Cluster cluster(with_small_cache);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string value(300'000, 'v');
    std::vector<std::vector<std::string>> commands;
    std::string expected;
    for (int i = 0; i < 50; ++i) {
      const std::string key = fmt::format("h{}", i);
      commands.push_back(writes ? std::vector<std::string>{"HSET", key, "g", "1"}
                                : std::vector<std::string>{"HEXISTS", key, "f"});
      expected += ":1\r\n";
      REQUIRE(cluster.ask(1, {"HSET", key, "f", value}).integer == 1);
    }
    cluster.sleep(5s);
    const uint64_t leader = cluster.shard(1, 2)["leader"];
    const auto stream = send_together(cluster, leader, commands);
    size_t max_bytes = 0;
    for (int look = 0; look < 300; ++look) max_bytes = std::max(max_bytes, cache_bytes(cluster, leader));
    CHECK(all_replies(*stream) == expected + "+OK\r\n");
    CHECK(max_bytes < 5 * limits::kMiB);
  });
}

TEST_CASE("after a restart, a pipeline may read more long values than one batch can return", "[node]") {
  const bool of_hash = GENERATE(false, true);
  Cluster cluster(with_small_cache);
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string value(900'000, 'v');
    REQUIRE((of_hash ? cluster.ask(1, {"HSET", "k", "f", value}) : cluster.ask(1, {"SET", "k", value})).kind !=
            Reply::Kind::kError);
    REQUIRE(cluster.ask(1, {"SET", "other", "v"}).text == "OK");
    cluster.sleep(10s);
    cluster.in_world([&] {
      for (uint64_t node = 1; node <= 3; ++node) cluster.machine(node).crash(sim::CrashKind::kKill);
    });
    for (uint64_t node = 1; node <= 3; ++node) cluster.in_world([&] { cluster.boot(node); });
    REQUIRE(cluster.within(30, [&] {
      const auto reply = cluster.try_to_ask(1, {"GET", "other"});
      return reply && reply->text == "v";
    }));
    const auto read = of_hash ? std::vector<std::string>{"HGET", "k", "f"} : std::vector<std::string>{"GET", "k"};
    const std::string replies = all_replies(*send_together(cluster, 1, std::vector(80, read)));
    CHECK(replies.find("-ERR") == std::string::npos);
    CHECK(replies.size() > 80 * value.size());
  });
}
