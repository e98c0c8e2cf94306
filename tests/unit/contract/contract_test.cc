// Runs the contracts of core/env against every implementation, real and simulated. To test another implementation, add
// its World type to the lists below.
#include <tuple>

#include "tests/contract/clock.h"
#include "tests/contract/disk.h"
#include "tests/contract/loss.h"
#include "tests/contract/network.h"
#include "tests/contract/workers.h"
#include "tests/unit/contract/real_world.h"
#include "tests/unit/contract/simulated_world.h"

using namespace mneme;
using namespace mneme::contract;

namespace {

using Blocking = RealWorld<disk::Way::kBlocking>;
using Thread = RealWorld<disk::Way::kThread>;
using Uring = RealWorld<disk::Way::kUring>;
using Adaptive = RealWorld<disk::Way::kAdaptive>;

using Simulated = SimulatedWorld<false>;
using SimulatedBlocking = SimulatedWorld<true>;

using ClockWorlds = std::tuple<Blocking, Simulated>;
using NetworkWorlds = std::tuple<Blocking, RealWorld<disk::Way::kBlocking, 1>, Simulated>;
using DiskWorlds = std::tuple<Blocking, Thread, Uring, Adaptive, Simulated, SimulatedBlocking>;

template <class World>
bool is_available(World& world) {
  if (const char* why = world.unavailable()) {
    WARN("not tested: " << why);
    return false;
  }
  return true;
}

}  // namespace

TEMPLATE_LIST_TEST_CASE("a clock satisfies the contract of env::Clock", "[contract][clock]", ClockWorlds) {
  TestType world;
  if (is_available(world)) clock_contract(world);
}

TEMPLATE_LIST_TEST_CASE("workers satisfy the contract of env::Workers", "[contract][workers]", ClockWorlds) {
  TestType world;
  if (is_available(world)) workers_contract(world);
}

TEMPLATE_LIST_TEST_CASE("a network satisfies the contract of env::Network", "[contract][network]", NetworkWorlds) {
  TestType world;
  if (is_available(world)) network_contract(world);
}

TEMPLATE_LIST_TEST_CASE("a network that loses packets behaves like Linux", "[contract][network]", NetworkWorlds) {
  TestType world;
  if (is_available(world)) loss_contract(world);
}

TEMPLATE_LIST_TEST_CASE("a disk satisfies the contract of env::Disk", "[contract][disk]", DiskWorlds) {
  TestType world;
  if (is_available(world)) disk_contract(world);
}
