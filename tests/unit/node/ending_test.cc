// Tests the orderly end of a node: it transfers leadership first, so clients do not wait for an election timeout.
#include <fmt/format.h>

#include "core/node/node.h"
#include "core/replica/observer.h"
#include "sim/world/machine.h"
#include "sim/world/network.h"
#include "sim/world/world.h"
#include "tests/test.h"
#include "tests/unit/forms.h"

using namespace mneme;
using namespace mneme::node;

namespace {

constexpr sim::WorldTime kMs = 1'000'000;

struct Leaders final : replica::Observer {
  void raft_changed(NodeId node, GroupId group, const raft::Raft& raft) override {
    if (group == GroupId(2) && raft.status().role == raft::Role::kLeader && raft.status().committed_in_term &&
        raft.status().term > term) {
      term = raft.status().term;
      leader = node;
    }
  }
  Term term;
  NodeId leader;
};

struct Ended {
  bool well = false;                // without an error
  sim::WorldTime after = 0;         // from the request to the end of the process
  sim::WorldTime leader_after = 0;  // from the request to the first commit of a new leader; 0: not within 3 s
};

// Asks the leader of a three-node cluster to end, while it can reach only `reachable` of the other nodes.
Ended end_leader(uint64_t seed, int reachable) {
  sim::World world(seed, {}, nullptr);
  Leaders leaders;
  Ended ended;
  std::vector<Config> configs(3);  // must outlive the nodes
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      std::vector<sim::Machine*> machines;
      std::vector<Ending*> endings(3);
      for (uint32_t n = 1; n <= 3; ++n) {
        machines.push_back(&world.add_machine(fmt::format("n{}", n), {}));
        configs[n - 1] = {
            .id = NodeId(n), .listen = {fmt::format("n{}", n), 6399}, .secrets = {"secret"}, .observer = &leaders};
        for (uint32_t m = 1; m <= 3; ++m) configs[n - 1].cluster.push_back({NodeId(m), {fmt::format("n{}", m), 6399}});
      }
      sim::WorldTime asked = 0;
      for (uint32_t n = 1; n <= 3; ++n)
        machines[n - 1]->boot(
            scope,
            [&, n](Env& env) {
              Ending ending(env.scheduler);
              endings[n - 1] = &ending;
              return run_node(env, configs[n - 1], {}, &ending);
            },
            [&](Result<void> result) {
              if (ended.after != 0) return;
              ended.well = result.has_value();
              ended.after = world.now() - asked;
            });
      world.sleep_for(5000 * kMs);
      REQUIRE(leaders.leader);
      const auto old = static_cast<uint32_t>(leaders.leader.value);
      const Term term = leaders.term;
      for (uint32_t n = 1, cut = 0; n <= 3; ++n) {
        if (n == old || cut++ < static_cast<uint32_t>(reachable)) continue;
        world.network().block(old, n, world.now() + 60'000 * kMs);
      }
      asked = world.now();
      endings[old - 1]->ask();
      for (int step = 0; step < 30'000 && leaders.term == term; ++step) world.sleep_for(kMs / 10);
      if (leaders.term > term) ended.leader_after = world.now() - asked;
      world.sleep_for(3000 * kMs);
      for (sim::Machine* machine : machines) machine->crash(sim::CrashKind::kKill);
    });
    CHECK(done.has_value());
  });
  return ended;
}

}  // namespace

TEST_CASE("a leader that is asked to end transfers its leadership at once", "[node]") {
  for (uint64_t seed = 1; seed <= quick_or_full(4, 20); ++seed) {
    INFO("seed " << seed);
    const Ended ended = end_leader(seed, 2);
    CHECK(ended.well);
    CHECK(ended.after < 300 * kMs);
    CHECK(ended.leader_after > 0);
    CHECK(ended.leader_after < 300 * kMs);  // the election timeout is at least 1 s
  }
}

TEST_CASE("a leader that cannot transfer its leadership ends all the same, within a time limit", "[node]") {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    INFO("seed " << seed);
    const Ended ended = end_leader(seed, 0);
    CHECK(ended.well);
    CHECK(ended.after >= 700 * kMs);  // less than the limit if it steps down before
    CHECK(ended.after <= 2200 * kMs);
  }
}

TEST_CASE("a single node answers the commands that were proposed before it ends", "[node]") {
  sim::World world(1, {}, nullptr);
  std::string answer;
  bool well = false;
  world.run([&] {
    auto done = fiber::with_scope(world.scheduler(), [&](fiber::Scope& scope) {
      sim::Machine& node = world.add_machine("n1", {});
      sim::Machine& client = world.add_machine("c1", {});
      const Config config{.id = NodeId(1), .listen = {"n1", 6399}};
      Ending* asked = nullptr;
      node.boot(
          scope,
          [&](Env& env) {
            Ending ending(env.scheduler);
            asked = &ending;
            return run_node(env, config, {}, &ending);
          },
          [&](Result<void> result) { well = result.has_value(); });
      world.sleep_for(5000 * kMs);
      node.disk().failures.slowness = 1000;
      client.boot(
          scope,
          [&](Env& env) -> Result<void> {
            auto stream = TRY(env.network.connect({"n1", 6399}));
            TRY(stream->write(as_bytes("SET key value\r\n")));
            uint8_t bytes[64];
            for (size_t got = 1; got > 0;) {
              got = TRY(stream->read(bytes));
              answer.append(reinterpret_cast<const char*>(bytes), got);
            }
            return {};
          },
          [](Result<void>) {});
      world.sleep_for(20 * kMs);
      REQUIRE(asked);
      asked->ask();
      world.sleep_for(5000 * kMs);
    });
    CHECK(done.has_value());
  });
  CHECK(well);
  CHECK(answer == "+OK\r\n");
}
