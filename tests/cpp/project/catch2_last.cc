// Includes Catch2 after Mneme, and more of Mneme after that.
#include "mneme/core/env/env.h"
// clang-format off
#include "catch2.h"
#include "mneme/core/fiber/sync.h"
// clang-format on

TEST_CASE("macros, Catch2 last") {
  mneme::fiber::Scheduler scheduler;
  const mneme::fiber::Channel<int> channel(scheduler, 1);  // its checks are no assertions of Catch2
  CHECK(channel.size() == 1);
}
