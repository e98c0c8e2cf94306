// Tests that the commit records of large transactions stay few, however many nodes coordinate them.
#include <list>

#include "core/store/probes.h"
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr size_t kValueBytes = 3'000'000;

// The keys "a" and "b" are in different shards.
void with_small_memory(Config& config) {
  config.balance = false;
  config.max_memory_bytes = 64 * limits::kMiB;
}

size_t bytes_of_transactions(Cluster& cluster, uint64_t node) {
  constexpr std::string_view kField = "mem_account_transactions:";
  const std::string info = cluster.ask(node, {"INFO", "memory"}).text;
  REQUIRE(info.contains(kField));
  return std::stoull(info.substr(info.find(kField) + kField.size()));
}

}  // namespace

TEST_CASE("a crowd of large transactions on all nodes leaves few commit records, and sends each change once",
          "[node]") {
  with_cluster(with_small_memory, [](Cluster& cluster) {
    const std::string value(kValueBytes, 'v');
    std::list<ClientConnection> clients;
    for (uint64_t client = 0; client < 12; ++client) {
      const std::string own = std::to_string(client);
      REQUIRE(
          clients.emplace_back(cluster.connect(client % 4 + 1)).send({"MSET", "{a}" + own, "1", "{b}" + own, value}));
    }
    for (ClientConnection& client : clients) CHECK(client.reply().value().text == "OK");
    cluster.sleep(100ms);
    for (const uint64_t node : {1, 2, 3}) CHECK(bytes_of_transactions(cluster, node) < kValueBytes);
    cluster.sleep(2s);
    CHECK(cluster.world().trace().times_reached(Probe::commit_waited_for_records) > 0);
    CHECK(cluster.world().trace().times_reached(Probe::commit_completed_by_primary) == 0);
  });
}
