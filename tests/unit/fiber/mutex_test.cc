#include "core/fiber/mutex.h"

#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <string>

#include "core/fiber/scope.h"
#include "tests/test.h"

using namespace mneme::fiber;

namespace {

struct Locking : EventSource {
  bool wait() override { ::_exit(1); }  // a deadlock
  Scheduler scheduler;
  Mutex mutex{scheduler};
};

}  // namespace

TEST_CASE_METHOD(Locking, "a fiber that unlocks and locks again comes after those that wait", "[mutex]") {
  std::string order;
  const auto take_turns = [&](char name) {
    for (int i = 0; i < 2; ++i) {
      const std::lock_guard held(mutex);
      order += name;
      scheduler.yield();
      order += name;
    }
  };
  scheduler.run(*this, nullptr, [&] {
    (void)with_scope(scheduler, [&](Scope& scope) {
      for (const char name : {'a', 'b', 'c'}) scope.spawn("locker", [&, name] { take_turns(name); });
    });
  });
  CHECK(order == "aabbccaabbcc");
}

TEST_CASE_METHOD(Locking, "a fiber that locks twice aborts instead of waiting for ever", "[mutex]") {
  const pid_t child = ::fork();
  if (child == 0) {
    std::signal(SIGABRT, [](int) { ::_exit(SIGABRT); });
    scheduler.run(*this, nullptr, [&] {
      mutex.lock();
      mutex.lock();
    });
    ::_exit(0);
  }
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  CHECK(WEXITSTATUS(status) == SIGABRT);
}
