// Tests that a cluster serves again soon after the network, its names or its addresses have changed.
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kSecond = 1000 * sim::kMillisecond;
constexpr uint32_t kClient = Cluster::kNodes + 1;  // The client's machine.

bool writes(Cluster& cluster) {
  const auto reply = cluster.try_to_ask(1, {"MSET", "a", "1", "b", "2", "c", "3", "d", "4"});
  return reply && reply->text == "OK";
}

Duration time_until_writes(Cluster& cluster) {
  const Instant from = cluster.now();
  CHECK(cluster.within(60, [&] { return writes(cluster); }));
  return cluster.now() - from;
}

template <class F>
void for_each_pair(F action) {
  for (uint32_t a = 1; a <= Cluster::kNodes; ++a)
    for (uint32_t b = a + 1; b <= Cluster::kNodes; ++b) action(a, b);
}

void restart_all(Cluster& cluster, const std::function<void(Config&, uint64_t node)>& change) {
  cluster.in_world([&] {
    for (uint64_t n = 1; n <= Cluster::kNodes; ++n) cluster.machine(n).crash(sim::CrashKind::kKill);
  });
  cluster.sleep(1s);
  cluster.in_world([&] {
    for (uint64_t n = 1; n <= Cluster::kNodes; ++n) {
      change(cluster.config(n), n);
      cluster.boot(n);
    }
  });
}

}  // namespace

TEST_CASE("nodes replace connections that silently drop all packets", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    cluster.in_world([&] { for_each_pair([&](uint32_t a, uint32_t b) { cluster.world().network().swallow(a, b); }); });
    CHECK(time_until_writes(cluster) < 10s);
  });
}

TEST_CASE("a cluster serves within three seconds after an outage of any length", "[node]") {
  for (const Duration outage : {1500ms, 3100ms, 7000ms, 15'500ms, 60'000ms, 60'300ms, 60'600ms}) {
    CAPTURE(outage / 1ms);
    Cluster cluster;
    cluster.run([&] {
      REQUIRE(cluster.serves());
      cluster.in_world([&] { for_each_pair([&](uint32_t a, uint32_t b) { cluster.cut(a, b); }); });
      cluster.sleep(outage);
      cluster.in_world([&] { cluster.world().network().heal(); });
      CHECK(time_until_writes(cluster) < 3s);
    });
  }
}

TEST_CASE("a client whose machine has gone loses its place", "[node]") {
  Cluster cluster([](Config& config) { config.max_clients = 1; });
  cluster.run([&] {
    cluster.sleep(5s);
    ClientConnection gone = cluster.connect(1);
    REQUIRE(gone.ask({"PING"})->text == "PONG");
    cluster.in_world([&] { cluster.world().network().swallow(kClient, 1); });
    CHECK_THAT(cluster.ask(1, {"PING"}).text, Catch::Contains("max number of clients"));
    CHECK(cluster.within(10, [&] { return cluster.ask(1, {"PING"}).text == "PONG"; }));
  });
}

TEST_CASE("a node waits until its own name resolves", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    restart_all(cluster, [&](Config&, uint64_t n) {
      cluster.world().network().hide_name(static_cast<uint32_t>(n), cluster.world().now() + 20 * kSecond);
    });
    CHECK(time_until_writes(cluster) > 19s);
  });
}

TEST_CASE("a cluster serves when all nodes come back at other addresses", "[node]") {
  Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    REQUIRE(writes(cluster));
    auto address = [](uint64_t n) {
      return env::Address{fmt::format("n{}", n), n == 1 ? uint16_t{6399} : uint16_t{7000}};
    };
    restart_all(cluster, [&](Config& config, uint64_t n) {
      config.listen = address(n);
      for (Member& member : config.cluster) member.address = address(member.id.value);
      if (n == Cluster::kNodes) config.advertise = address(n);
    });
    CHECK(time_until_writes(cluster) < 10s);
    CHECK(cluster.within(10, [&] {
      return std::ranges::all_of(cluster.map(1)["nodes"],
                                 [&](const Json& node) { return node["address"] == to_string(address(node["id"])); });
    }));
  });
}
