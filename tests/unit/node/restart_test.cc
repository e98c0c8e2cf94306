// Tests the replies of a restarted node while it opens its groups.
#include <string>

#include "core/node/node.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kMs = 1'000'000;

// Sends `commands` as soon as the node accepts a connection, and returns all replies.
Result<std::string> ask(Env& env, std::string_view commands) {
  for (;;) {
    auto stream = env.network.connect({"n1", 6399});
    if (!stream) {
      env.clock.sleep_for(env.scheduler, 1ms);
      continue;
    }
    TRY((*stream)->write(as_bytes(commands)));
    std::string answer;
    uint8_t bytes[4096];
    for (size_t got = 1; got > 0;) {
      got = TRY((*stream)->read(bytes));
      answer.append(reinterpret_cast<const char*>(bytes), got);
    }
    return answer;
  }
}

}  // namespace

TEST_CASE("a restarted node shows its last shard map before its groups are open", "[node]") {
  sim::World world(1, {}, nullptr);
  std::string answer;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      sim::Machine& node = world.add_machine("n1", {});
      sim::Machine& client = world.add_machine("c1", {});
      const Config founding{.id = NodeId(1), .listen = {"n1", 6399}, .shards = 4};
      const Config bare{.id = NodeId(1), .listen = {"n1", 6399}};  // the data directory has the rest
      auto boot = [&](const Config& config) {
        node.boot(
            scope, [&](Env& env) { return run_node(env, config, {}, nullptr); }, [](Result<void>) {});
      };
      boot(founding);
      world.sleep_for(5000 * kMs);
      node.crash(sim::CrashKind::kKill);
      world.sleep_for(1);  // lets the process unwind
      node.disk().failures.slowness = 1000;
      boot(bare);
      client.boot(
          scope,
          [&](Env& env) -> Result<void> {
            answer =
                TRY(ask(env, "INFO persistence\r\nINFO cluster\r\nREADONLY\r\nCLUSTER SLOTS\r\nGET key\r\nQUIT\r\n"));
            return {};
          },
          [](Result<void>) {});
      world.sleep_for(60'000 * kMs);
      client.crash(sim::CrashKind::kKill);
      node.crash(sim::CrashKind::kKill);
      world.sleep_for(1);  // the node uses `bare` until it has unwound
    });
    CHECK(done.has_value());
  });
  INFO(answer);
  CHECK(answer.find("loading:1\r\n") != std::string::npos);
  CHECK(answer.find("cluster_enabled:1\r\n") != std::string::npos);
  CHECK(answer.find("\r\n+OK\r\n*1\r\n*3\r\n:0\r\n:16383\r\n") != std::string::npos);
  CHECK(answer.find("\r\n-LOADING ") != std::string::npos);
}
