// A simulated machine that runs processes one after the other, for tests of the files that a process leaves behind.
//
//   OneMachine one;
//   one.run([&] {                                       // all other calls are made in this fiber
//     one.start([](Env& env) -> Result<void> { ... });  // starts a process
//     one.crash(sim::CrashKind::kPowerLoss);
//     CHECK(one.process(...).has_value());              // runs the next process to its end, on the same disk
//   });
//
// The body of run() belongs to the simulated world, so it outlives every crash. It may use REQUIRE; a process must not,
// because nothing catches the exception.
#pragma once

#include <exception>
#include <optional>
#include <utility>

#include "core/base/check.h"
#include "core/fiber/scope.h"
#include "sim/world/machine.h"
#include "sim/world/world.h"

namespace mneme::testing {

class OneMachine {
 public:
  explicit OneMachine(uint64_t seed = 1, const sim::MachineOptions& options = {}, const sim::WorldOptions& world = {})
      : world_(seed, world, nullptr), machine_(world_.add_machine("m", options)) {}

  template <class F>
  void run(F&& body) {
    std::exception_ptr thrown;
    world_.run([&] {
      auto ended = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        scope_ = &scope;
        try {
          body();
        } catch (const fiber::Cancelled&) {
          throw;
        } catch (...) {
          thrown = std::current_exception();  // a failed REQUIRE; rethrown below, outside the simulator
        }
        crash(sim::CrashKind::kKill);
      });
      CHECK(ended.has_value());
    });
    if (thrown) std::rethrow_exception(thrown);
  }

  sim::World& world() { return world_; }
  sim::Machine& machine() { return machine_; }

  void start(sim::Machine::Program program) {
    result_.reset();
    machine_.boot(*scope_, std::move(program), [this](Result<void> result) { result_ = std::move(result); });
  }
  // True if the process has returned; result() is then valid.
  bool ended() const { return result_.has_value(); }
  const Result<void>& result() const { return *result_; }
  // Advances time until `fn()` is true or the process has returned. False: neither happened within a minute.
  template <class F>
  bool wait_until(F&& fn) {
    for (const sim::WorldTime limit = world_.now() + 60'000'000'000; !ended() && !fn(); world_.sleep_for(100'000))
      if (world_.now() > limit) return false;
    return true;
  }
  // Runs a process until it returns. kTimeout: it did not do so within a minute.
  Result<void> process(sim::Machine::Program program) {
    start(std::move(program));
    if (!wait_until([] { return false; })) return fail(ErrorCode::kTimeout, "the process does not end");
    return result();
  }
  // Ends the running process, if any. All of its fibers have ended on return.
  void crash(sim::CrashKind kind) {
    machine_.crash(kind);
    world_.sleep_for(1);
  }

 private:
  sim::World world_;
  sim::Machine& machine_;
  fiber::Scope* scope_ = nullptr;
  std::optional<Result<void>> result_;
};

}  // namespace mneme::testing
