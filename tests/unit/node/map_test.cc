// Tests that a node's copy of the shard map is at least as new as the map in its replica of the meta group.
#include <fmt/format.h>

#include "core/cluster/map_cache.h"
#include "core/node/node.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kSecond = 1'000'000'000;

}  // namespace

TEST_CASE("a node that starts alone with an old shard map takes the one from its meta group's checkpoint", "[node]") {
  sim::World world(1, {}, nullptr);
  uint64_t before = 0;
  uint64_t after = 0;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      for (uint32_t n = 1; n <= 3; ++n) world.add_machine(fmt::format("n{}", n), {});
      auto boot = [&](uint32_t n, sim::Machine::Program program) {
        world.machine(n).boot(scope, std::move(program), [](Result<void> result) { CHECK(result.has_value()); });
      };
      auto start = [&](uint32_t n) {
        boot(n, [n](Env& env) {
          Config config{.id = NodeId(n), .listen = {fmt::format("n{}", n), 1}};
          for (uint32_t m = 1; m <= 3; ++m) config.cluster.push_back({NodeId(m), {fmt::format("n{}", m), 1}});
          config.shards = 3;
          config.secrets = {"secret"};
          config.checkpoint_log_bytes = 1;  // so that the checkpoint covers all entries
          return run_node(env, config);
        });
      };
      auto crash_all = [&] {
        for (uint32_t n = 1; n <= 3; ++n) world.machine(n).crash(sim::CrashKind::kPowerLoss);
        world.sleep_for(kSecond);
      };
      auto look = [&](uint64_t& version, bool remove) {
        boot(1, [&version, remove](Env& env) -> Result<void> {
          MapCache map(env);
          TRY(map.load());
          version = map.version();
          if (!remove) return {};
          TRY(env.disk.remove("map"));
          return env.disk.sync_dir("");
        });
        world.sleep_for(kSecond);
      };
      for (uint32_t n = 1; n <= 3; ++n) start(n);
      world.sleep_for(20 * kSecond);
      crash_all();
      look(before, true);
      // Node 1 runs alone, so it can neither commit an entry nor ask another node.
      start(1);
      world.sleep_for(5 * kSecond);
      crash_all();
      look(after, false);
    });
    CHECK(done.has_value());
  });
  CHECK(before > 1);
  CHECK(after == before);
}
