// Tests the connections in a large cluster: a node connects to the nodes that it shares groups with, and to those of
// the meta group. With a low limit, seven nodes count as large: the meta group is on nodes 1 to 3, the only shard on 4
// to 6.
#include <fmt/format.h>

#include "core/base/bytes.h"
#include "core/node/node.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kSecond = 1'000'000'000;
constexpr uint32_t kNodes = 7;
constexpr size_t kAll = kNodes * (kNodes - 1);
constexpr size_t kNeeded = kAll - 2 * 3;  // node 7 does not need nodes 4 to 6

Config config_of(uint32_t n, size_t link_all_up_to) {
  Config config{.id = NodeId(n), .listen = {fmt::format("n{}", n), 1}};
  for (uint32_t m = 1; m <= kNodes; ++m) config.cluster.push_back({NodeId(m), {fmt::format("n{}", m), 1}});
  config.balance = false;
  config.secrets = {"secret"};
  config.link_all_up_to = link_all_up_to;
  return config;
}

Result<std::string> ask(Env& env, uint32_t node, std::string_view line) {
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + 10s, [&]() -> Result<std::string> {
    auto stream = TRY(env.network.connect({fmt::format("n{}", node), 1}));
    TRY(stream->write(as_bytes(std::string(line) + "\r\n")));
    uint8_t reply[100];
    const size_t size = TRY(stream->read(reply));
    return std::string(as_text(ByteView(reply, size)));
  });
}

struct HealthLog : sim::Recorder {
  void line(sim::WorldTime, uint32_t, env::Level, std::string_view area, std::string_view text) override {
    if (area == "health") lines += fmt::format("{}\n", text);
  }
  std::string lines;
};

struct Seen {
  std::string health;                 // what nodes have logged about it before the first power loss
  size_t connections = 0;             // between nodes
  std::string set, got, after_death;  // replies of node 7: to SET, to GET without node 4, to GET without nodes 4 and 1
};

// `restart_at`: of node 7, which then closes links at other moments than its peers; 0: never.
Seen tell(size_t link_all_up_to, sim::WorldTime restart_at = 0) {
  HealthLog health;
  sim::World world(1, {}, &health);
  Seen seen;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      for (uint32_t n = 1; n <= kNodes; ++n) world.add_machine(fmt::format("n{}", n), {});
      sim::Machine& client = world.add_machine("c", {});
      auto boot = [&](sim::Machine& machine, sim::Machine::Program program) {
        machine.boot(scope, std::move(program), [](Result<void> result) { CHECK(result.has_value()); });
      };
      auto say = [&](std::string_view line, std::string& reply) {
        boot(client, [&reply, line](Env& env) -> Result<void> {
          reply = TRY(ask(env, 7, line));
          return {};
        });
        world.sleep_for(15 * kSecond);
      };
      auto start = [&](uint32_t n) {
        boot(world.machine(n), [n, link_all_up_to](Env& env) { return run_node(env, config_of(n, link_all_up_to)); });
      };
      for (uint32_t n = 1; n <= kNodes; ++n) start(n);
      if (restart_at != 0) {
        world.sleep_for(restart_at);
        world.machine(7).crash(sim::CrashKind::kKill);
        world.sleep_for(kSecond / 10);
        start(7);
      }
      world.sleep_for(100 * kSecond);
      seen.health = health.lines;
      seen.connections = world.network().connection_count();
      say("SET k v", seen.set);
      world.machine(4).crash(sim::CrashKind::kPowerLoss);
      world.sleep_for(10 * kSecond);
      say("GET k", seen.got);
      world.machine(1).crash(sim::CrashKind::kPowerLoss);
      world.sleep_for(100 * kSecond);
      say("GET k", seen.after_death);
      for (uint32_t n = 1; n <= kNodes; ++n)
        if (world.machine(n).running()) world.machine(n).crash(sim::CrashKind::kKill);
      world.sleep_for(kSecond);
    });
    CHECK(done.has_value());
  });
  return seen;
}

}  // namespace

TEST_CASE("in a large cluster a node keeps only the connections that it needs, and opens others on demand", "[node]") {
  const Seen seen = tell(kNodes - 1);
  CHECK(seen.connections == kNeeded);
  CHECK(seen.set == "+OK\r\n");
  CHECK(seen.got == "$1\r\nv\r\n");
  CHECK(seen.after_death == "$1\r\nv\r\n");
}

TEST_CASE("both ends close an unused link, so that neither counts as sick", "[node]") {
  const Seen seen = tell(kNodes - 1, 14 * kSecond);
  CHECK(seen.health == "");
  CHECK(seen.connections == kNeeded);
}

TEST_CASE("in a small cluster every node is connected to all others", "[node]") {
  const Seen seen = tell(kNodes);
  CHECK(seen.connections == kAll);
  CHECK(seen.after_death == "$1\r\nv\r\n");
}
