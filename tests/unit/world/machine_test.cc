// Tests of slow CPUs, pauses and clocks of simulated machines.
#include "sim/world/machine.h"

#include <algorithm>
#include <vector>

#include "core/fiber/sync.h"
#include "core/store/sites.h"
#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::sim;
using mneme::testing::OneMachine;

namespace {

constexpr WorldTime kMs = 1'000'000;

// Takes this many turns, and sets `took` to their duration in world time.
Result<void> yield_if_due(World& world, Env& env, int turns, WorldTime& took) {
  env.scheduler.yield();  // the CPU is not busy yet when the process begins
  const WorldTime begin = world.now();
  for (int i = 0; i < turns; ++i) env.scheduler.yield();
  took = world.now() - begin;
  return {};
}

}  // namespace

TEST_CASE("computing takes time only on a slow CPU", "[machine]") {
  for (const int64_t cost : {int64_t{0}, kMs}) {
    OneMachine one(1, {.compute_ns = cost});
    WorldTime took = -1;
    one.run([&] {
      CHECK(one.process([&](Env& env) { return yield_if_due(one.world(), env, 10, took); }).has_value());
      CHECK(took == 10 * cost);
    });
  }
}

TEST_CASE("a slow CPU runs one fiber after the other, and events wait for it", "[machine]") {
  OneMachine one(1, {.compute_ns = kMs});
  std::vector<WorldTime> turns;
  WorldTime slept = 0;
  one.run([&] {
    CHECK(one.process([&](Env& env) {
               return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
                 for (int i = 0; i < 5; ++i) scope.spawn("turn", [&] { turns.push_back(one.world().now()); });
                 scope.spawn("timer", [&] {
                   const WorldTime begin = one.world().now();
                   env.clock.sleep_for(env.scheduler, 1ns);
                   slept = one.world().now() - begin;
                 });
                 scope.spawn("turn", [&] { turns.push_back(one.world().now()); });
               });
             })
              .has_value());
  });
  CHECK(turns.size() == 6);
  for (size_t i = 1; i < turns.size(); ++i) CHECK(turns[i] - turns[i - 1] >= kMs);
  CHECK(slept >= kMs);
}

TEST_CASE("a CPU may become slow, and fast again, while a process runs", "[machine]") {
  OneMachine one;
  WorldTime slow = 0, fast = 0;
  one.run([&] {
    one.start([&](Env& env) -> Result<void> {
      env.clock.sleep_for(env.scheduler, 10ms);
      TRY(yield_if_due(one.world(), env, 10, slow));
      env.clock.sleep_for(env.scheduler, 1s);
      return yield_if_due(one.world(), env, 10, fast);
    });
    one.machine().cpu().set_compute(kMs);
    one.world().sleep_for(500 * kMs);
    one.machine().cpu().set_compute(0);
    one.wait_until([] { return false; });
    CHECK(one.ended());
  });
  CHECK(slow == 10 * kMs);
  CHECK(fast == 0);
}

TEST_CASE("a crash ends a process on a slow CPU immediately", "[machine]") {
  OneMachine one(1, {.compute_ns = 10'000 * kMs});
  one.run([&] {
    one.start([&](Env& env) -> Result<void> {
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
        for (int i = 0; i < 20; ++i) scope.spawn("waits", [&] { env.clock.sleep_for(env.scheduler, 1h); });
        env.clock.sleep_for(env.scheduler, 1h);
      });
    });
    one.world().sleep_for(1);
    const WorldTime begin = one.world().now();
    one.crash(CrashKind::kKill);
    CHECK_FALSE(one.machine().running());
    CHECK(one.world().now() == begin + 1);
  });
}

TEST_CASE("a pause that is ended early leaves no event at its planned end", "[machine]") {
  OneMachine one;
  WorldTime begin = 0, woke = 0, slept_on = 0;
  std::vector<WorldTime> events;
  one.world().trace().after_event = [&](uint64_t, uint64_t) { events.push_back(one.world().now()); };
  one.run([&] {
    one.start([&](Env& env) -> Result<void> {
      begin = one.world().now();
      env.clock.sleep_for(env.scheduler, 1s);
      woke = one.world().now() - begin;
      env.clock.sleep_for(env.scheduler, 1s);
      slept_on = one.world().now() - begin;
      return {};
    });
    one.world().sleep_for(1);
    one.machine().cpu().pause_until(begin + 10'000 * kMs);
    one.world().sleep_until(begin + 1500 * kMs);
    CHECK(woke == 0);
    one.machine().cpu().resume();
    one.world().sleep_until(begin + 20'000 * kMs);
  });
  CHECK(woke == 1500 * kMs);
  CHECK(slept_on == 2500 * kMs);
  CHECK(std::ranges::count(events, begin + 10'000 * kMs) == 0);
}

TEST_CASE("the end of a pause does not shorten the turns of a slow CPU", "[machine]") {
  OneMachine one(1, {.compute_ns = 3000 * kMs});
  WorldTime second = 0;
  one.run([&] {
    WorldTime begin = 0;
    one.start([&](Env& env) -> Result<void> {
      begin = one.world().now();
      env.scheduler.yield();
      env.scheduler.yield();
      second = one.world().now() - begin;
      return {};
    });
    one.world().sleep_for(1);
    one.machine().cpu().pause_until(begin + 10'000 * kMs);
    one.world().sleep_until(begin + 1000 * kMs);
    one.machine().cpu().resume();
    one.world().sleep_until(begin + 20'000 * kMs);
  });
  CHECK(second == 3000 * kMs);
}

TEST_CASE("a monotonic clock that stands still and then runs faster loses no timer and never goes back", "[machine]") {
  OneMachine one;
  WorldTime fired = 0;
  bool early = false, back = false;
  one.run([&] {
    WorldTime begin = 0;
    one.start([&](Env& env) -> Result<void> {
      begin = one.world().now();
      const Instant until = env.clock.now() + 1s;
      env.clock.sleep_until(env.scheduler, until);
      early = env.clock.now() < until;
      fired = one.world().now() - begin;
      return {};
    });
    one.world().sleep_for(1);
    env::Clock& clock = one.machine().process()->clock;
    one.world().sleep_until(begin + 200 * kMs);
    one.machine().set_drift(-1'000'000);
    const Instant stood = clock.now();
    for (int i = 0; i < 80; ++i) {
      one.world().sleep_for(10 * kMs);
      back |= clock.now() != stood;
    }
    CHECK(fired == 0);
    one.machine().set_drift(1'000'000);  // twice as fast
    back |= clock.now() != stood;
    one.wait_until([] { return false; });
  });
  CHECK_FALSE(early);
  CHECK_FALSE(back);
  CHECK(fired == 1400 * kMs);  // 200 ms, then 800 ms at a standstill, then 800 ms of clock time in 400 ms
}

TEST_CASE("a timer that is already due fires although the clock stands still", "[machine]") {
  OneMachine one(1, {.drift_ppm = -1'000'000});
  one.run([&] {
    CHECK(one.process([&](Env& env) -> Result<void> {
               env.clock.sleep_for(env.scheduler, 0ns);
               return {};
             })
              .has_value());
  });
}

TEST_CASE("a timer far in the future waits while the clock hardly moves", "[machine]") {
  OneMachine one(1, {.drift_ppm = -999'999});
  one.run([&] {
    one.start([&](Env& env) -> Result<void> {
      env.clock.sleep_for(env.scheduler, std::chrono::hours(24 * 365));
      return {};
    });
    one.world().sleep_for(3'600'000 * kMs);
    CHECK_FALSE(one.ended());
    CHECK(one.world().trace().event_count() < 100);
    one.machine().set_drift(0);
    one.world().sleep_for(WorldTime{366} * 86'400'000 * kMs);
    CHECK(one.ended());
  });
}

TEST_CASE("jumps of the wall clock do not affect the monotonic clock", "[machine]") {
  OneMachine one;
  one.run([&] {
    one.start([&](Env& env) -> Result<void> {
      env.clock.sleep_until(env.scheduler, kNever);
      return {};
    });
    one.world().sleep_for(1);
    const env::Clock& clock = one.machine().process()->clock;
    const WallTime wall = clock.wall();
    const Instant now = clock.now();
    one.machine().jump_wall(3'600'000);
    CHECK(clock.wall().ms == wall.ms + 3'600'000);
    one.machine().jump_wall(-7'200'000);
    CHECK(clock.wall().ms == wall.ms - 3'600'000);
    CHECK(clock.now() == now);
  });
}

TEST_CASE("draws depend on their time and on what they are about, not on counts", "[machine]") {
  auto drawn = [](WorldTime at, uint64_t about, uint64_t count) {
    OneMachine one;
    uint64_t bits = 0;
    one.run([&] {
      one.world().sleep_until(at);
      auto done = one.process([&](Env& env) -> Result<void> {
        bits = env.random.draw(Site::kElectionTimeout, about, count);
        return {};
      });
      CHECK(done.has_value());
    });
    return bits;
  };
  constexpr WorldTime kSecond = 1000 * kMillisecond;
  CHECK(drawn(kSecond, 1, 5) == drawn(kSecond + 100'000, 1, 6));
  CHECK(drawn(kSecond, 1, 5) != drawn(kSecond, 2, 5));
  CHECK(drawn(kSecond, 1, 5) != drawn(2 * kSecond, 1, 5));
}

TEST_CASE("draws at the same time differ", "[machine]") {
  OneMachine one;
  one.run([&] {
    auto done = one.process([&](Env& env) -> Result<void> {
      CHECK(env.random.draw(Site::kIncarnation, 1, 0) != env.random.draw(Site::kIncarnation, 1, 0));
      return {};
    });
    CHECK(done.has_value());
  });
}

TEST_CASE("reported work keeps the machine busy after the turn, and delays its timers", "[machine]") {
  for (const int64_t percent : {0, 100, 3000}) {
    OneMachine one(1, {.work_percent = percent});
    WorldTime woken = -1;
    one.run([&] {
      const WorldTime begin = one.world().now();
      CHECK(one.process([&](Env& env) {
                 return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
                   scope.spawn("heartbeat", [&] {
                     env.clock.sleep_for(env.scheduler, 1ms);
                     woken = one.world().now() - begin;
                   });
                   scope.spawn("work", [&] {
                     env.clock.spend(2ms);
                     env.clock.spend(3ms);
                     env.scheduler.yield();
                     env.clock.sleep_for(env.scheduler, 1ms);
                     env.clock.spend(4ms);
                   });
                 });
               })
                .has_value());
    });
    CHECK(woken == std::max(kMs, 5 * kMs * percent / 100));
    CHECK(one.machine().cpu().longest_work() == 5 * kMs * percent / 100);
  }
}
