// Tests that a node with a sick disk, a starved process or a broken link does no more harm than a dead one.
#include "core/control/probation.h"
#include "core/shard/map.h"
#include "core/transport/delay_meter.h"
#include "core/transport/liveness.h"
#include "core/transport/replacing.h"
#include "tests/unit/node/cluster.h"

using namespace mneme;
using namespace mneme::node;

namespace {

using Hang = sim::DiskFailures::Hang;
constexpr sim::WorldTime kForLong = 1000'000'000'000;
constexpr uint64_t kShard = 2;

void one_monitored_shard(Config& config) {
  config.shards = 1;
  config.monitored = true;
  config.segment_bytes = 64 * limits::kKiB;
}

uint64_t leader_of(Cluster& cluster, uint64_t asked, uint64_t group = kShard) {
  return cluster.replica(asked, group)["leader"];
}

// Waits until the nodes tell each other their symptoms, and returns the leader of the shard.
uint64_t start(Cluster& cluster) {
  REQUIRE(cluster.serves());
  REQUIRE(cluster.ask(1, {"SET", "k", "v"}).text == "OK");
  cluster.sleep(3s);
  return cluster.shard(1, kShard)["leader"];
}

bool is_ready(Cluster& cluster, uint64_t node) { return cluster.ask(node, {"INFO"}).text.contains("\nready:1"); }

// Returns the time until a write and a read through the node have succeeded.
Duration time_to_serve(Cluster& cluster, uint64_t node) {
  const Instant begun = cluster.now();
  REQUIRE(cluster.within(20, [&] { return cluster.ask(node, {"SET", "k", "w"}).text == "OK"; }));
  CHECK(cluster.ask(node, {"GET", "k"}).text == "w");
  return cluster.now() - begun;
}

TEST_CASE("a node that becomes a neighbour again counts as heard only when it sends something", "[sickness]") {
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    const Config config;
    const NodeId peer(2);
    Liveness liveness(cluster.env(), config);
    liveness.watch(peer);
    liveness.heard(peer);
    liveness.ignore(peer);
    cluster.sleep(2 * config.election_timeout);
    liveness.watch(peer);
    CHECK(!liveness.is_heard(peer));
    liveness.heard(peer);
    CHECK(liveness.is_heard(peer));
  });
}

TEST_CASE("a leader whose syncs hang hands over, and is not ready until it has caught up", "[sickness]") {
  const Hang hang = GENERATE(Hang::kSyncs, Hang::kSyncsAndLater);
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    cluster.machine(sick).disk().failures.hang = hang;
    CHECK(time_to_serve(cluster, 4) < 3s);  // node 4 has no replica
    CHECK(time_to_serve(cluster, healthy) < 100ms);
    CHECK(time_to_serve(cluster, sick) < 100ms);
    CHECK(!is_ready(cluster, sick));
    CHECK(is_ready(cluster, healthy));
    cluster.machine(sick).disk().failures.hang = Hang::kNone;
    CHECK(cluster.within(3, [&] { return is_ready(cluster, sick); }));
  });
}

TEST_CASE("if a sync blocks the whole process, its quiescent groups get other leaders within 3 s", "[sickness]") {
  Cluster cluster(one_monitored_shard, {.disk_blocks = true});
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    cluster.in_world([&] { cluster.machine(sick).cpu().pause_until(cluster.world().now() + kForLong); });
    CHECK(time_to_serve(cluster, healthy) < 2s);
  });
}

TEST_CASE("a leader with a slow disk hands over, and neither the planner nor an election brings it back",
          "[sickness]") {
  Cluster cluster([](Config& config) { config.balance = true; });
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    const auto write_for = [&](Duration duration) {
      for (const Instant end = cluster.now() + duration; cluster.now() < end; cluster.sleep(50ms))
        cluster.ask(healthy, {"MSET", "a", "1", "b", "1", "c", "1", "d", "1"});
    };
    const auto elections_won = [&] {
      const std::string info = cluster.ask(sick, {"INFO"}).text;
      return std::stoi(info.substr(info.find("elections_won:") + 14));
    };
    cluster.machine(sick).disk().failures.slowness = 2000;  // a sync takes 0.3 to 0.6 s
    write_for(6s);
    CHECK(time_to_serve(cluster, healthy) < 100ms);
    const int before = elections_won();
    write_for(20s);
    CHECK(elections_won() == before);
    const Json status = cluster.status(sick);
    for (const Json& group : status["groups"]) CHECK(group["leader"] != sick);
  });
}

TEST_CASE("a node that is slow only under load does not get leaderships in each pause, but after its cure",
          "[sickness]") {
  Cluster cluster([](Config& config) {
    config.balance = true;
    config.election_timeout = 1s;
  });
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    const auto leads = [&] {
      const Json status = cluster.status(sick);
      return std::ranges::any_of(status["groups"], [&](const Json& group) { return group["leader"] == sick; });
    };
    cluster.machine(sick).disk().failures.slowness = 1200;
    for (int burst = 0; burst < 3; ++burst) {
      for (const Instant end = cluster.now() + 8s; cluster.now() < end; cluster.sleep(50ms))
        cluster.ask(healthy, {"MSET", "a", "1", "b", "1", "c", "1", "d", "1"});
      REQUIRE(!leads());
      CHECK(cluster.within(30, leads) == (burst == 0));
    }
    cluster.machine(sick).disk().failures.slowness = 1;
    CHECK(cluster.within(300, leads));
  });
}

TEST_CASE("a probation begins with a relapse, doubles up to a limit, and is forgotten", "[sickness]") {
  Probations probations(1s);
  const NodeId node(1);
  Instant now;
  const auto pass = [&](int seconds, bool is_slow) {
    for (; seconds > 0; --seconds) probations.note(node, is_slow, now = now + 1s);
  };
  const auto probation_after = [&](int healthy_seconds) {
    pass(healthy_seconds, false);
    pass(10, true);
    CHECK(!probations.has(NodeId(2), now));
    int seconds = 0;
    for (; probations.has(node, now); ++seconds) pass(1, false);
    return seconds;
  };
  for (const int expected : {0, 60, 120, 240, 480, 960, 1920, 3600, 3600}) CHECK(probation_after(60) == expected);
  CHECK(probation_after(61) == 0);
}

TEST_CASE("a starved leader is replaced, although it runs often enough for heartbeats", "[sickness]") {
  Cluster cluster(one_monitored_shard, {.disk_blocks = true});
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    for (int period = 0; period < 10; ++period) {
      cluster.in_world([&] { cluster.machine(sick).cpu().pause_until(cluster.world().now() + 599'900'000); });
      cluster.sleep(600ms);
    }
    CHECK(leader_of(cluster, healthy) != sick);
    CHECK(time_to_serve(cluster, healthy) < 100ms);
  });
}

TEST_CASE("a follower that was starved a moment ago helps to replace a starved leader", "[sickness]") {
  const Symptoms healthy;
  const Symptoms starving{.starved = true, .lagging = true};
  const Symptoms recovered{.disk_slow = true, .starved = true};
  const auto replaces = [](const Symptoms& leader, const Symptoms& one, const Symptoms& other) {
    return can_replace(leader, std::array{leader, one, other}, 3);
  };
  CHECK(replaces(starving, healthy, healthy));
  CHECK(replaces(starving, healthy, recovered));
  CHECK(!replaces(recovered, healthy, recovered));
  CHECK(!replaces(starving, recovered, recovered));
  CHECK(!replaces(starving, healthy, starving));
  CHECK(!replaces(starving, healthy, {.disk_stalled = true}));
  CHECK(!can_replace(starving, std::array{starving, healthy}, 3));
}

TEST_CASE("a leader is replaced if its pauses are short, but a write waits for several of them", "[sickness]") {
  Cluster cluster([](Config& config) {
    one_monitored_shard(config);
    config.election_timeout = 1s;
  });
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    const auto wrote = fiber::with_scope(cluster.env().scheduler, [&](fiber::Scope& scope) {
      scope.spawn_daemon("writer", [&] {
        for (;;) cluster.ask(healthy, {"SET", "k", "v"});
      });
      for (int period = 0; period < 30; ++period) {
        cluster.machine(sick).cpu().pause_until(cluster.world().now() + 219'900'000);
        cluster.sleep(220ms);
      }
    });
    CHECK(wrote.has_value());
    CHECK(leader_of(cluster, healthy) != sick);
  });
}

TEST_CASE("if all disks are equally slow, the leader stays", "[sickness]") {
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    start(cluster);
    for (const uint64_t node : {1, 2, 3}) cluster.machine(node).disk().failures.slowness = 2000;
    for (int i = 0; i < 20; ++i) cluster.ask(1, {"SET", "k", "v"});
    const Json term = cluster.replica(1, kShard)["term"];
    for (int i = 0; i < 40; ++i) CHECK(cluster.ask(1, {"SET", "k", "v"}).text == "OK");
    CHECK(cluster.replica(1, kShard)["term"] == term);
  });
}

TEST_CASE("the majority goes on while one disk is full, and that node catches up later", "[sickness]") {
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    const uint64_t sick = start(cluster), healthy = sick % 3 + 1;
    cluster.machine(sick).disk().failures.space = 0;
    const std::string value(10'000, 'v');
    for (int i = 0; i < 50; ++i) CHECK(cluster.ask(healthy, {"SET", "large", value}).text == "OK");
    CHECK(cluster.within(1, [&] { return !is_ready(cluster, sick); }));
    CHECK(leader_of(cluster, healthy) != sick);
    cluster.machine(sick).disk().failures.space = UINT64_MAX;
    CHECK(cluster.within(5, [&] { return is_ready(cluster, sick); }));
    CHECK(cluster.replica(sick, kShard)["commit"] == cluster.replica(healthy, kShard)["commit"]);
  });
}

TEST_CASE("when the link between two nodes fails one way, the third one leads", "[sickness]") {
  const bool from_leader = GENERATE(false, true);
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    const auto leader = static_cast<uint32_t>(start(cluster));
    const uint32_t cut = leader % 3 + 1, third = cut % 3 + 1;
    cluster.in_world(
        [&] { cluster.world().network().block(from_leader ? leader : cut, from_leader ? cut : leader, kForLong); });
    CHECK(time_to_serve(cluster, cut) < 4s);
    cluster.sleep(10s);
    for (const uint64_t node : {1, 2, 3}) {
      CHECK(leader_of(cluster, node) == third);
      CHECK(leader_of(cluster, node, shard::kMetaGroup.value) == third);
      CHECK(time_to_serve(cluster, node) < 100ms);
      CHECK(is_ready(cluster, node));
    }
    CHECK(cluster.outcome(third, cluster.begin(third, {"MNEME.TRANSFER", "2", std::to_string(cut)})) == "abandoned");
  });
}

TEST_CASE("the death and the return of a follower move no leader", "[sickness]") {
  Cluster cluster(one_monitored_shard);
  cluster.run([&] {
    const uint64_t leader = start(cluster), dead = leader % 3 + 1;
    const Json term = cluster.replica(leader, kShard)["term"];
    cluster.in_world([&] { cluster.machine(dead).crash(sim::CrashKind::kPowerLoss); });
    cluster.sleep(10s);
    cluster.in_world([&] { cluster.boot(dead); });
    cluster.sleep(10s);
    CHECK(cluster.replica(leader, kShard)["term"] == term);
  });
}

TEST_CASE("a DelayMeter is raised by recurring delays, but not by one long delay or by rare ones", "[sickness]") {
  DelayMeter meter(1s);
  Instant now;
  const auto delay = [&](Duration pause, Duration taken) {
    now = now + pause + taken;
    meter.note(now, taken);
    return meter.is_raised(now);
  };
  CHECK(!delay(0s, 20s));
  for (int overlapping = 0; overlapping < 5; ++overlapping) meter.note(now, 19s);
  for (int i = 0; i < 10; ++i) CHECK(!delay(2s, 900ms));
  for (int i = 0; i < 100; ++i) CHECK(!delay(0s, 200ms));
  for (int i = 0; i < 3; ++i) CHECK(!delay(0s, 400ms));
  CHECK(delay(0s, 400ms));
  CHECK(meter.is_raised(now + 9s));
  CHECK(!meter.is_raised(now + 10s));
}

}  // namespace
