#include "sim/world/memory_ledger.h"

#include <sys/mman.h>

#include <cstring>

#include "tests/one_machine.h"
#include "tests/test.h"

using namespace mneme;
using sim::MemoryLedger;
using testing::OneMachine;

namespace {

// Calls `body` in a fiber of the machine.
void in_process(OneMachine& one, const std::function<void()>& body) {
  CHECK(one.process([&](Env& env) -> Result<void> {
             env.scheduler.yield();
             body();
             return {};
           })
            .has_value());
}

}  // namespace

TEST_CASE("a block counts for the machine that has allocated it, until anybody frees it", "[memory]") {
  OneMachine one;
  void* earlier = MemoryLedger::allocate(500);
  const MemoryLedger ledger(one.world().trace(), 1);
  one.run([&] {
    void* of_world = MemoryLedger::allocate(3000);
    void* kept = nullptr;
    in_process(one, [&] {
      kept = MemoryLedger::allocate(1000);
      MemoryLedger::release(MemoryLedger::allocate(2008));
      MemoryLedger::release(of_world);
      MemoryLedger::release(earlier);
      const sim::NotCounted not_counted;
      MemoryLedger::release(MemoryLedger::allocate(2008));
      MemoryLedger::release(MemoryLedger::allocate(100'000));
    });
    CHECK(ledger.bytes(1) == 1008);
    MemoryLedger::release(kept);
  });
  CHECK(ledger.bytes(1) == 0);
  CHECK(ledger.peak(1) == 1008 + 2016);
}

TEST_CASE("a mapping counts with the pages that are in memory", "[memory]") {
  constexpr size_t kMapped = 1 << 20;
  constexpr size_t kTouched = 1 << 17;
  void* pages = ::mmap(nullptr, kMapped, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  REQUIRE(pages != MAP_FAILED);
  ::madvise(pages, kMapped, MADV_NOHUGEPAGE);
  OneMachine one;
  const MemoryLedger ledger(one.world().trace(), 1);
  one.run([&] { in_process(one, [&] { MemoryLedger::mapped(pages, kMapped); }); });
  std::memset(pages, 1, kTouched);
  MemoryLedger::unmapping(pages);
  ::munmap(pages, kMapped);
  CHECK(ledger.peak(1) == kTouched);
  CHECK(ledger.bytes(1) == 0);
}
