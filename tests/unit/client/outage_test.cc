// Tests that the client library, with its default options, is served again soon after the network has failed it.
#include "core/client/client.h"
#include "tests/unit/forms.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;

namespace {

constexpr uint32_t kClient = node::Cluster::kNodes + 1;  // The client's machine.

// Writes all the time. Calls `fault` after the first write, and returns the time from its end until a write is done.
Duration recovery_after(const std::function<void(node::Cluster&)>& fault) {
  Duration taken{};
  node::Cluster cluster;
  cluster.run([&] {
    REQUIRE(cluster.serves());
    Env& env = cluster.env();
    (void)client::with_client(env, {.seeds = {{"n1", 6399}, {"n2", 6399}, {"n3", 6399}}}, [&](client::Client& client) {
      (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        uint64_t done = 0;
        scope.spawn_daemon("writer", [&] {
          for (;; cluster.sleep(10ms)) done += client.call({"SET", "k", "v"}).outcome == client::Outcome::kDone;
        });
        cluster.within(10, [&] { return done > 0; });
        fault(cluster);
        const Instant from = cluster.now();
        cluster.within(60, [&, before = done] { return done > before; });
        taken = cluster.now() - from;
      });
    });
  });
  return taken;
}

}  // namespace

TEST_CASE("the client replaces connections that silently drop all packets, before a reply is overdue", "[client]") {
  const Duration taken = recovery_after([](node::Cluster& cluster) {
    cluster.in_world([&] {
      for (uint32_t n = 1; n <= node::Cluster::kNodes; ++n) cluster.world().network().swallow(kClient, n);
    });
  });
  CHECK(taken < client::Options().silence - 1s);
}

TEST_CASE("the client is served within three seconds after an outage of any length", "[client]") {
  for (Duration outage = 500ms; outage < 65s; outage += static_cast<int>(quick_or_full(4, 1)) * 1700ms) {
    CAPTURE(outage / 1ms);
    const Duration taken = recovery_after([&](node::Cluster& cluster) {
      cluster.in_world([&] {
        for (uint32_t n = 1; n <= node::Cluster::kNodes; ++n) cluster.cut(kClient, n);
      });
      cluster.sleep(outage);
      cluster.in_world([&] { cluster.world().network().heal(); });
    });
    CHECK(taken < 3s);
  }
}
