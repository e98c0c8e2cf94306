// Tests that a cluster refuses a founding node whose disk was wiped. The node starts like a new one and tries to found
// the cluster again, but the other nodes remember the incarnation that it has lost.
#include <fmt/format.h>

#include "core/node/node.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"
#include "tests/unit/forms.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kMs = 1'000'000;  // world time is in nanoseconds

// One of the three founders.
Config config_of(uint32_t node) {
  Config config{.id = NodeId(node), .listen = {fmt::format("n{}", node), 6399}, .secrets = {"secret"}};
  for (uint32_t n = 1; n <= 3; ++n) config.cluster.push_back({NodeId(n), {fmt::format("n{}", n), 6399}});
  return config;
}

}  // namespace

TEST_CASE("a wiped node is refused, whichever node connects first", "[node]") {
  for (uint64_t seed = 1; seed <= 60; seed += quick_or_full(7, 1)) {
    INFO("seed " << seed);
    sim::World world(seed, {}, nullptr);
    std::optional<ErrorCode> error_of_n3;  // with which n3 has ended; kInvalid: without an error
    world.run([&] {
      auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
        std::vector<sim::Machine*> machines;
        for (uint32_t n = 1; n <= 3; ++n) machines.push_back(&world.add_machine(fmt::format("n{}", n), {}));
        const std::vector<Config> configs{config_of(1), config_of(2), config_of(3)};
        auto boot = [&](uint32_t n) {
          machines[n - 1]->boot(
              scope, [&configs, n](Env& env) { return run_node(env, configs[n - 1]); },
              [&error_of_n3, n](Result<void> result) {
                if (n == 3) error_of_n3 = result ? ErrorCode::kInvalid : result.error().code;
              });
        };
        for (uint32_t n = 1; n <= 3; ++n) boot(n);
        world.sleep_for(3000 * kMs);
        machines[2]->crash(sim::CrashKind::kKill);  // a kill, so that connections to n3 are refused immediately
        machines[2]->disk().wipe();
        // n3's messages are slow, so the other nodes can reach n3 before it reaches them. The seed varies the time of
        // the restart and the slowness, and so the order in which the nodes connect.
        world.sleep_for(static_cast<sim::WorldTime>(seed) * 37 * kMs);
        for (uint32_t n = 1; n <= 2; ++n)
          world.network().slow(3, n, world.now() + 10'000 * kMs, 500 + static_cast<uint32_t>(seed % 8) * 300, 0);
        boot(3);
        world.sleep_for(20'000 * kMs);
        for (sim::Machine* machine : machines) machine->crash(sim::CrashKind::kKill);
        world.sleep_for(20'000 * kMs);
      });
      CHECK(done.has_value());
    });
    CHECK(error_of_n3 == ErrorCode::kRefused);
  }
}
