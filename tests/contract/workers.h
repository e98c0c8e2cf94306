// The contract of env::Workers that are parallel, as test bodies; see world.h. Include it last, like tests/test.h.
#pragma once

#include <stdexcept>
#include <vector>

#include "tests/contract/world.h"
#include "tests/test.h"

namespace mneme::contract {

template <class World>
void each_fiber_gets_its_result(World& world) {
  world.run([&] {
    Env& env = world.here();
    REQUIRE(env.workers.are_parallel());
    std::vector<Bytes> results(20);
    const auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (size_t n = 0; n < results.size(); ++n)
        scope.spawn("caller", [&, n] { results[n] = env.workers.run([n] { return content(n, 1000 * n); }); });
    });
    CHECK(ended.has_value());
    for (size_t n = 0; n < results.size(); ++n) CHECK(results[n] == content(n, 1000 * n));
  });
}

template <class World>
void exceptions_reach_the_caller(World& world) {
  world.run([&] {
    const auto job = []() -> int { throw std::length_error("too long"); };
    CHECK_THROWS_AS(world.here().workers.run(job), std::length_error);
  });
}

template <class World>
void cancellation_waits_for_a_job(World& world) {
  world.run([&] {
    Env& env = world.here();
    bool returned = false;
    size_t bytes = 0;
    const auto ended = fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("caller", [&] {
        env.workers.run([&] { bytes = content(1, 100'000).size(); });
        returned = true;
      });
      env.scheduler.yield();
      scope.cancel();
    });
    CHECK(ended.has_value());
    CHECK(bytes == 100'000);
    CHECK(returned);
  });
}

template <class World>
void workers_contract(World& world) {
  SECTION("jobs of many fibers overlap, and each fiber gets its own result") { each_fiber_gets_its_result(world); }
  SECTION("the exception of a job reaches its caller") { exceptions_reach_the_caller(world); }
  SECTION("a cancelled fiber waits for its job, and returns normally") { cancellation_waits_for_a_job(world); }
}

}  // namespace mneme::contract
