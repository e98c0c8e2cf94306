// Tests that long requests of many clients wait for admission, and lose no connection (core/service/clients/intake.h).
#include "tests/unit/node/dialogue.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr size_t kClients = 10;
constexpr size_t kValueBytes = 240 * limits::kKiB;

// Four values fit, as four of 60 MiB do on a real node.
void with_short_buffers(Config& config) {
  config.shards = 1;
  config.max_buffered_bytes = limits::kMiB;
}

std::string long_set(size_t client) {
  std::string request;
  protocol::put_command(request, {"SET", std::to_string(client), std::string(kValueBytes, 'v')});
  return request;
}

// Each client sends its SET in twenty chunks, with a pause after each. Returns the replies.
std::vector<std::string> set_at_once(Cluster& cluster, uint64_t node, Duration pause) {
  std::vector<std::string> replies(kClients, "closed");
  const auto set = [&](size_t client) -> Result<Reply> {
    ClientConnection connection = TRY(ClientConnection::open(cluster.env(), node));
    const std::string request = long_set(client);
    for (size_t at = 0; at < request.size(); at += kValueBytes / 20) {
      TRY(connection.send_bytes(std::string_view(request).substr(at, kValueBytes / 20)));
      cluster.sleep(pause);
    }
    return connection.reply();
  };
  (void)fiber::with_scope(cluster.env().scheduler, [&](fiber::Scope& scope) {
    for (size_t client = 0; client < kClients; ++client) {
      scope.spawn("client", [&, client] {
        if (const Result<Reply> reply = set(client)) replies[client] = reply->text;
      });
    }
  });
  return replies;
}

}  // namespace

TEST_CASE("long requests that exceed the buffers together wait for their turn", "[node]") {
  const Duration pause = GENERATE(Duration(1ms), Duration(250ms));
  with_cluster(with_short_buffers, [&](Cluster& cluster) {
    const uint64_t leader = leader_of_data(cluster);
    for (const uint64_t node : {leader, leader % 3 + 1})
      CHECK(set_at_once(cluster, node, pause) == std::vector<std::string>(kClients, "OK"));
  });
}

TEST_CASE("clients that stop in the middle of long requests lose their room and their connections", "[node]") {
  with_cluster(with_short_buffers, [](Cluster& cluster) {
    std::vector<ClientConnection> silent;
    for (size_t client = 0; client < 4; ++client) {
      silent.push_back(cluster.connect(1));
      REQUIRE(silent.back().send_bytes(long_set(client).substr(0, kValueBytes)));
    }
    const Instant begun = cluster.now();
    CHECK(set_at_once(cluster, 1, 1ms) == std::vector<std::string>(kClients, "OK"));
    CHECK(cluster.now() - begun < 8s);
    CHECK_FALSE(silent.front().reply());
  });
}
