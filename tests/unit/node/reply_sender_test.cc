// Tests clients that send a long pipeline before they read the replies.
#include "core/service/frontend/reply_sender.h"

#include <algorithm>

#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

TEST_CASE("a client that sends its whole pipeline before it reads gets all replies", "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string value(500, 'v');
    REQUIRE(cluster.ask(1, {"SET", "k", value}).text == "OK");
    for (uint64_t node : {1, 2}) {
      ClientConnection client = cluster.connect(node);
      constexpr int kCommands = 5000;  // more than the buffers of a connection hold
      for (int i = 0; i < kCommands; ++i) REQUIRE(client.send({"GET", i % 2 == 0 ? "k" : "none"}));
      for (int i = 0; i < kCommands; ++i) {
        const auto reply = client.reply();
        REQUIRE(reply);
        REQUIRE(reply->text == (i % 2 == 0 ? value : ""));
      }
    }
  });
}

TEST_CASE("only a client that does not read is disconnected, after its unsent replies have reached the limit",
          "[node]") {
  Cluster cluster([](Config& config) { config.shards = 1; });
  cluster.run([&] {
    REQUIRE(cluster.serves());
    const std::string value(limits::kMiB, 'v');
    REQUIRE(cluster.ask(1, {"SET", "k", value}).text == "OK");
    auto clients = [&] {
      const std::string list = cluster.ask(1, {"CLIENT", "LIST"}).text;
      return std::count(list.begin(), list.end(), '\n');
    };
    ClientConnection client = cluster.connect(1);
    constexpr size_t kFit = limits::kMaxUnsentBytes / limits::kMiB / 2;
    for (size_t i = 0; i < kFit; ++i) REQUIRE(client.send({"GET", "k"}));
    cluster.sleep(3 * ReplySender::kStalledClientTimeout);
    CHECK(clients() == 2);  // the second one asks for the list
    for (size_t i = 0; i < 2 * kFit; ++i) REQUIRE(client.send({"GET", "k"}));
    cluster.sleep(ReplySender::kStalledClientTimeout / 2);
    CHECK(clients() == 2);
    CHECK(cluster.within(30, [&] { return clients() == 1; }));
  });
}

}  // namespace
