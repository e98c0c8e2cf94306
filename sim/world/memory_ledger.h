// Counts the real memory of the processes on simulated machines, whatever the programs count themselves.
//
//   MemoryLedger ledger(world.trace(), 3);   // from now on, for the machines 1 to 3
//   world.run(...);
//   ledger.peak(1);
//
// Only a program whose `operator new` and `operator delete` call allocate() and release() counts anything, as `mneme`
// does (cmd/systems/counted_memory.cc). A block belongs to the machine whose fiber has allocated it, until anybody
// frees it. The simulator's own code excludes what it keeps for the world or for oracles with a NotCounted. Stacks are
// not counted.
//
// The figures depend on the compiler and its library. So they may fail a run, but must not change its course.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <vector>

namespace mneme::sim {

class RunTrace;

// While a NotCounted exists, allocations belong to no machine. The fiber must not suspend meanwhile.
class NotCounted {
 public:
  NotCounted() { ++depth; }
  ~NotCounted() { --depth; }
  NotCounted(const NotCounted&) = delete;
  NotCounted& operator=(const NotCounted&) = delete;

 private:
  friend class MemoryLedger;
  static inline thread_local constinit uint32_t depth = 0;
};

// A thread has at most one MemoryLedger.
class MemoryLedger {
 public:
  // `trace` tells which machine is running, and must outlive the ledger.
  MemoryLedger(const RunTrace& trace, uint32_t machines);
  ~MemoryLedger();
  MemoryLedger(const MemoryLedger&) = delete;
  MemoryLedger& operator=(const MemoryLedger&) = delete;

  // These wrap malloc() and free(). Without a ledger they do nothing else.
  static void* allocate(size_t bytes) {
    return current != nullptr ? current->allocate_tagged(bytes) : std::malloc(bytes);
  }
  static void release(void* block) {
    if (current != nullptr && block != nullptr) current->remove_tag(block);
    std::free(block);
  }
  // For anonymous mappings, such as Lua's heaps. They count with the pages that measure_mappings() has last found in
  // memory, so call that regularly, and before pages are given back.
  static void mapped(void* address, size_t bytes);
  static void unmapping(void* address);
  static void measure_mappings();

  size_t bytes(uint32_t machine) const { return accounts_[machine].bytes; }
  size_t peak(uint32_t machine) const { return accounts_[machine].peak; }

 private:
  struct Account {
    void add(size_t more);

    size_t bytes = 0;
    size_t peak = 0;
  };
  struct Mapping {
    void* address;
    size_t bytes;
    uint32_t machine;
    size_t resident = 0;  // bytes
  };

  uint32_t running_machine() const;  // Returns 0 unless a counted machine is running.
  uint64_t proof_of(const void* block) const;
  void* allocate_tagged(size_t bytes);
  void remove_tag(void* block);

  static inline thread_local constinit MemoryLedger* current = nullptr;
  const RunTrace& trace_;
  const uint64_t salt_;            // Differs from the salts of all earlier ledgers, whose blocks may still exist.
  std::vector<Account> accounts_;  // Indexed by machine.
  std::vector<Mapping> mappings_;
};

}  // namespace mneme::sim
