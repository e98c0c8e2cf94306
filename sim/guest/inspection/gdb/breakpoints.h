// The breakpoints and watchpoints that gdb has set in one process.
//
// Breakpoints are traps (machine/traps.h), so they can share an address with those of the stalls. Watchpoints are the
// four debug registers of the processor, which each thread gets before it runs.
#pragma once

#include <set>

#include "sim/guest/machine/process.h"

namespace mneme::sim::guest::gdb {

class Breakpoints {
 public:
  explicit Breakpoints(std::shared_ptr<Traps> traps) : traps_(std::move(traps)) {}

  // Returns false if there is no private memory at this address, or if the instruction there cannot be single-stepped.
  bool insert(const Thread& thread, uint64_t address);
  void remove(uint64_t address);
  bool contains(uint64_t address) const { return addresses_.contains(address); }
  // Lifts all breakpoints, or puts them back. The process does not hit lifted breakpoints.
  void lift(bool lifts);
  // Moves the one extra trap, which is not a breakpoint of gdb, to `address`. nullopt removes that trap.
  void set_helper(std::optional<uint64_t> address);
  void clear();

 private:
  std::shared_ptr<Traps> traps_;
  std::set<uint64_t> addresses_;
  bool are_lifted_ = false;
  std::optional<uint64_t> helper_;
};

// False for PUSHF, POPF and INT3, which would notice a single step. Each has one byte.
bool can_step_at(const Thread& thread, uint64_t address);

class Watchpoints {
 public:
  struct Range {
    uint64_t address = 0;
    uint64_t bytes = 0;
    bool sees_reads = false;
    bool operator==(const Range&) const = default;
  };
  // Returns false if too few debug registers are free, or if Linux refuses them.
  bool insert(const Thread& thread, const Range& range);
  void remove(const Range& range);
  void clear() { registers_.clear(); }

  // Call before the thread runs. Returns false if Linux refuses to set the debug registers.
  bool apply(const Thread& thread);
  // Returns the part of a watched range that the thread's last instruction has touched. Each hit is returned only once.
  std::optional<Range> take_hit(const Thread& thread);
  void forget(const Thread& thread) { applied_.erase(thread.number); }

 private:
  std::vector<Range> registers_;                    // Each range is aligned, and has 1, 2, 4 or 8 bytes.
  std::map<uint32_t, std::vector<Range>> applied_;  // Keyed by Thread::number.
};

}  // namespace mneme::sim::guest::gdb
