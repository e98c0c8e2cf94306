#include "core/fiber/coroutine.h"

#include <memory>
#include <stdexcept>
#include <string>

#include "core/fiber/mutex.h"
#include "tests/test.h"

using namespace mneme;
using namespace mneme::fiber;

namespace {

// The coroutine type of another library: begins at once, and frees itself.
struct Detached {
  struct promise_type {
    Detached get_return_object() { return {}; }
    std::suspend_never initial_suspend() { return {}; }
    std::suspend_never final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { std::terminate(); }
  };
};

struct Coroutines : EventSource {
  bool wait() override { return false; }
  void run(const std::function<void()>& body) { scheduler.run(*this, nullptr, body); }

  Task<int> receive(Bridge& bridge) {
    const std::shared_ptr<int> local = token;
    co_return co_await bridge.call([&] { return *channel.receive(); });
  }
  Task<> add_received(Bridge& bridge) {
    const int number = co_await receive(bridge);
    sum += number;
  }
  Detached add_detached(Bridge& bridge) { co_await add_received(bridge); }
  static Task<std::unique_ptr<int>> one() { co_return std::make_unique<int>(1); }

  Scheduler scheduler;
  Channel<int> channel{scheduler, 1};
  std::shared_ptr<int> token = std::make_shared<int>();  // Each coroutine holds a copy, so use_count() reveals it.
  int sum = 0;
};

}  // namespace

TEST_CASE_METHOD(Coroutines, "coroutines of any type wait side by side, and run_coroutine() waits for all",
                 "[coroutine]") {
  const auto task = [&](Bridge& bridge) -> Task<std::string> {
    bridge.spawn(add_received(bridge));
    add_detached(bridge);
    for (int number = 1; number <= 2; ++number) co_await bridge.call([&] { channel.send(number); });
    co_return "sent";
  };
  run([&] { CHECK(run_coroutine(scheduler, task) == "sent"); });
  CHECK(sum == 3);
}

TEST_CASE_METHOD(Coroutines, "a loop over tasks that end at once does not fill the stack", "[coroutine]") {
  const auto task = [&](Bridge&) -> Task<> {
    for (int i = 0; i < 20'000; ++i) sum += *co_await one();
  };
  run([&] {
    (void)with_scope(scheduler, [&](Scope& scope) { scope.spawn("small", [&] { run_coroutine(scheduler, task); }); });
  });
  CHECK(sum == 20'000);
}

TEST_CASE_METHOD(Coroutines, "an exception passes from a call to its coroutine, cancels the others, and is rethrown",
                 "[coroutine]") {
  const auto task = [&](Bridge& bridge) -> Task<> {
    bridge.spawn(add_received(bridge));
    co_await bridge.call([] { throw std::runtime_error("wrong"); });
  };
  run([&] { CHECK_THROWS_AS(run_coroutine(scheduler, task), std::runtime_error); });
  CHECK(token.use_count() == 1);
}

TEST_CASE_METHOD(Coroutines, "a cancellation at any turn ends all coroutines, whatever they wait for", "[coroutine]") {
  const int yields = GENERATE(1, 2, 3);
  const auto task = [&](Bridge& bridge) -> Task<> {
    const std::shared_ptr<int> local = token;
    bridge.spawn(add_received(bridge));
    co_await std::suspend_always();
  };
  run([&] {
    (void)with_scope(scheduler, [&](Scope& scope) {
      scope.spawn("bridge", [&] { CHECK_THROWS_AS(run_coroutine(scheduler, task), Cancelled); });
      for (int i = 0; i < yields; ++i) scheduler.yield();
      CHECK(token.use_count() == 3);
      scope.cancel();
    });
  });
  CHECK(token.use_count() == 1);
}

TEST_CASE_METHOD(Coroutines, "coroutines exclude each other with a mutex that they lock in a call", "[coroutine]") {
  Mutex mutex(scheduler);
  const auto increment = [&](Bridge& bridge) -> Task<> {
    const auto held = co_await bridge.call([&] { return std::unique_lock(mutex); });
    const int before = sum;
    co_await bridge.call([] {});
    sum = before + 1;
  };
  run([&] {
    run_coroutine(scheduler, [&](Bridge& bridge) {
      bridge.spawn(increment(bridge));
      return increment(bridge);
    });
  });
  CHECK(sum == 2);
}

TEST_CASE_METHOD(Coroutines, "coroutines: a call owns what its lambda captures, and destroys it once") {
  run([&] {
    run_coroutine(scheduler, [&](Bridge& bridge) -> Task<> {
      sum = co_await bridge.call([copy = token, owned = std::make_unique<int>(7)] { return *owned; });
    });
  });
  CHECK(sum == 7);
  CHECK(token.use_count() == 1);
}
