// Tests that changes of the shard map reach all nodes: the meta group's leader sends them to every node, and a node
// that it cannot reach gets them from another one.
#include <fmt/format.h>

#include "core/cluster/map_cache.h"
#include "core/node/node.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kSecond = 1'000'000'000;
constexpr uint32_t kNodes = 3;  // with replication factor 1, so node 1 is the whole meta group
constexpr uint32_t kNewcomer = kNodes + 1;

Config config_of(uint32_t n) {
  Config config{.id = NodeId(n), .listen = {fmt::format("n{}", n), 1}};
  config.replication_factor = 1;
  config.balance = false;
  config.secrets = {"secret"};
  if (n == kNewcomer)
    config.join = {{"n1", 1}};
  else
    for (uint32_t m = 1; m <= kNodes; ++m) config.cluster.push_back({NodeId(m), {fmt::format("n{}", m), 1}});
  return config;
}

// Whether node 3 learns that a new node has joined, although no message from the nodes in `unheard` reaches it.
bool hears(const std::vector<uint32_t>& unheard) {
  sim::World world(1, {}, nullptr);
  bool known = false;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      for (uint32_t n = 1; n <= kNewcomer; ++n) world.add_machine(fmt::format("n{}", n), {});
      auto boot = [&](uint32_t n, sim::Machine::Program program) {
        world.machine(n).boot(scope, std::move(program), [](Result<void> result) { CHECK(result.has_value()); });
      };
      auto start = [&](uint32_t n) { boot(n, [n](Env& env) { return run_node(env, config_of(n)); }); };
      for (uint32_t n = 1; n <= kNodes; ++n) start(n);
      world.sleep_for(10 * kSecond);
      for (uint32_t n : unheard) world.network().block(n, 3, world.now() + 3600 * kSecond);
      start(kNewcomer);
      world.sleep_for(10 * kSecond);
      for (uint32_t n = 1; n <= kNewcomer; ++n) world.machine(n).crash(sim::CrashKind::kKill);
      world.sleep_for(kSecond);
      boot(3, [&](Env& env) -> Result<void> {
        MapCache map(env);
        TRY(map.load());
        known = map.map().node(NodeId(kNewcomer)) != nullptr;
        return {};
      });
      world.sleep_for(kSecond);
    });
    CHECK(done.has_value());
  });
  return known;
}

}  // namespace

TEST_CASE("a change of the shard map reaches a node that the meta group's leader cannot reach", "[node]") {
  CHECK(hears({}));
  CHECK(hears({1, kNewcomer}));
  CHECK(!hears({1, 2, kNewcomer}));
}
