// Destructors and exceptions of ordinary C++, in processes that are cancelled or crash.
#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <vector>

#include "core/fiber/sync.h"
#include "tests/one_machine.h"
#include "tests/test.h"

#if MNEME_ADDRESS_SANITIZER
#include <sanitizer/lsan_interface.h>
#endif

using namespace mneme;

namespace {

struct AtEnd {
  ~AtEnd() { call(); }  // NOLINT(bugprone-exception-escape): the subject of these tests
  std::function<void()> call;
};

Result<void> sleep_for_ever(Env& env) {
  for (;;) env.clock.sleep_for(env.scheduler, 1s);
}

Result<void> within(Env& env, Duration limit, const std::function<Result<void>()>& work) {
  return fiber::with_deadline(env.scheduler, env.clock.timers(), env.clock.now() + limit, work);
}

// Kills the program after a second. Its process must be gone at once, and the machine must be able to run the next one.
void kill_after_a_second(const sim::Machine::Program& program, const sim::Machine::Program& next = {}) {
#if MNEME_ADDRESS_SANITIZER
  const __lsan::ScopedDisabler abandoned_fibers_keep_their_memory;
#endif
  mneme::testing::OneMachine one;
  one.run([&] {
    one.start(program);
    one.world().sleep_for(1000 * sim::kMillisecond);
    REQUIRE(one.machine().running());
    one.crash(sim::CrashKind::kKill);
    REQUIRE_FALSE(one.machine().running());
    CHECK(one.world().scheduler().live_count() == 0);
    CHECK(one.process([&](Env& env) { return next ? next(env) : Result<void>(); }).has_value());
  });
}

Result<void> run_to_end(const sim::Machine::Program& program) {
  mneme::testing::OneMachine one;
  Result<void> result;
  one.run([&] { result = one.process(program); });
  return result;
}

}  // namespace

TEST_CASE("a destructor of a killed process gets errors, and changes nothing", "[destructors]") {
  std::vector<bool> refused;
  const auto note = [&](const auto& result) {
    refused.push_back(!result && result.error().code == ErrorCode::kClosed);
  };
  kill_after_a_second(
      [&](Env& env) -> Result<void> {
        auto file = TRY(env.disk.open("log", env::OpenMode::kCreate));
        auto listener = TRY(env.network.listen({"m", 1}));
        auto stream = TRY(env.network.connect({"m", 1}));
        const AtEnd end{[&] {
          Bytes bytes(1);
          note(file->write(0, bytes));
          note(file->write_and_sync(0, bytes));
          note(file->truncate(5));
          note(env.disk.remove("log"));
          note(stream->write(bytes));
          note(stream->read(bytes));
          note(listener->accept());
          note(env.network.connect({"m", 1}));
          env.clock.sleep_for(env.scheduler, 1h);
          (void)env.random.draw(named_site("any"), 0, 0);
          note(fiber::with_scope(env.scheduler, [&](fiber::Scope&) { return file->sync(); }));
          refused.push_back(!within(env, 1s, [&] { return file->sync(); }));
        }};
        return sleep_for_ever(env);
      },
      [](Env& env) -> Result<void> {
        TRY(env::read_file(env.disk, "log", 0));  // fails unless the file exists and is empty
        return {};
      });
  CHECK(refused == std::vector(10, true));
}

TEST_CASE("the captures of a fiber are destroyed like its local variables", "[destructors]") {
  bool refused = false;
  kill_after_a_second([&](Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      auto end = std::make_unique<AtEnd>([&] { refused = !env.disk.make_dir("late"); });
      scope.spawn("holder", [&env, end = std::move(end)] { return sleep_for_ever(env); });
    });
  });
  CHECK(refused);
}

TEST_CASE("a process can be killed while a destructor waits at the ordinary end of its block", "[destructors]") {
  int unwound = 0;
  const auto flush_for_ever = [&](Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("bystander", [&] {
        const AtEnd end{[&] { ++unwound; }};
        return sleep_for_ever(env);
      });
      return within(env, 1h, [&]() -> Result<void> {
        for (;;) const AtEnd flush{[&] { (void)env.disk.sync_dir(""); }};
      });
    });
  };
  const auto take_port_and_lock = [](Env& env, const std::function<Result<void>()>& then) -> Result<void> {
    const auto listener = TRY(env.network.listen({"m", 1}));
    const auto lock = TRY(env.disk.lock(""));
    return then();
  };
  kill_after_a_second(
      [&](Env& env) {
        return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
          scope.spawn("second", [&] { return flush_for_ever(env); });
          return take_port_and_lock(env, [&] { return flush_for_ever(env); });
        });
      },
      [&](Env& env) { return take_port_and_lock(env, [] { return Result<void>(); }); });
  CHECK(unwound == 2);
}

TEST_CASE("no destructor keeps a killed process alive", "[destructors]") {
  const std::function<void(Env&)> endless[] = {[](Env& env) {
                                                 while (!env.disk.sync_dir("missing"))
                                                   env.clock.sleep_for(env.scheduler, 1ms);
                                               },
                                               [](Env& env) { fiber::Condition(env.scheduler).wait(); }};
  for (const auto& destructor : endless)
    for (const Duration deadline : {10ms, 10'000ms})  // the destructor begins before the crash, or after it
      kill_after_a_second([&](Env& env) {
        return within(env, deadline, [&] {
          const AtEnd end{[&] { destructor(env); }};
          return sleep_for_ever(env);
        });
      });
}

TEST_CASE("no Shield keeps a killed process alive", "[destructors]") {
  int ended = 0;
  kill_after_a_second([&](Env& env) -> Result<void> {
    auto listener = TRY(env.network.listen({"m", 1}));
    auto near = TRY(env.network.connect({"m", 1}));
    auto far = TRY(listener->accept());
    Bytes bytes(1);
    const std::function<void()> waits[] = {[&] { (void)near->read(bytes); }, [&] { (void)listener->accept(); },
                                           [&] { env.clock.sleep_for(env.scheduler, 1h); }};
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      for (const auto& wait : waits)
        scope.spawn("shielded", [&] {
          const fiber::Shield shield(env.scheduler);
          wait();
          env.clock.sleep_for(env.scheduler, 1h);
          ++ended;
        });
    });
  });
  CHECK(ended == 3);
}

TEST_CASE("a killed process may turn Cancelled into an exception of its own", "[destructors]") {
  const auto translate = [](Env& env) {
    try {
      return sleep_for_ever(env);
    } catch (...) {
      throw std::runtime_error("interrupted");
    }
  };
  kill_after_a_second([&](Env& env) {
    return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
      scope.spawn("second", [&] { return translate(env); });
      return translate(env);
    });
  });
}

TEST_CASE("a destructor that a deadline runs can sleep, send, and have a deadline of its own", "[destructors]") {
  Bytes received(3);
  Duration taken{};
  const Result<void> result = run_to_end([&](Env& env) -> Result<void> {
    auto listener = TRY(env.network.listen({"m", 1}));
    auto near = TRY(env.network.connect({"m", 1}));
    auto far = TRY(listener->accept());
    const Instant began = env.clock.now();
    const Result<void> timed = within(env, 1s, [&] {
      const AtEnd end{[&] {
        env.clock.sleep_for(env.scheduler, 2s);
        if (!within(env, 4s, [&] { return sleep_for_ever(env); })) (void)near->write(as_bytes("bye"));
      }};
      return sleep_for_ever(env);
    });
    taken = env.clock.now() - began;
    TRY(env::read_exactly(*far, received));
    return timed;
  });
  REQUIRE_FALSE(result.has_value());
  CHECK(result.error().code == ErrorCode::kTimeout);
  CHECK(taken == 7s);
  CHECK(as_text(received) == "bye");
}

TEST_CASE("a scope whose body throws cancels and joins its fibers, releases, and throws again", "[destructors]") {
  std::string log;
  const auto body = [&](Env& env, fiber::Scope& scope) {
    scope.on_release([&] { log += "released, "; });
    scope.spawn("slow", [&] {
      const AtEnd end{[&] {
        env.clock.sleep_for(env.scheduler, 1s);
        log += "joined, ";
      }};
      return sleep_for_ever(env);
    });
    env.clock.sleep_for(env.scheduler, 1ms);
    scope.spawn("late", [&] { log += "not cancelled, "; });
    throw std::runtime_error("thrown");
  };
  const Result<void> result = run_to_end([&](Env& env) -> Result<void> {
    try {
      return fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) { body(env, scope); });
    } catch (const std::runtime_error& error) {
      env.clock.sleep_for(env.scheduler, 1ms);
      log += error.what();
      return {};
    }
  });
  CHECK(result.has_value());
  CHECK(log == "joined, released, thrown");
}
