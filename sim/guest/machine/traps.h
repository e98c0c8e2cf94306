// The breakpoints in the memory of one process. Each is an INT3 in place of the first byte of an instruction.
//
//   if (traps.take_hit(tracee, stop) != Traps::Hit::kNone) {   // the thread now stands before the instruction
//     stop = traps.step_over(tracee).value_or(...)
//
// Several owners may insert the same address. If a thread that blocks SIGTRAP hits a breakpoint, Linux silently
// unblocks that signal and resets its handler. So this class blocks SIGTRAP again if it was blocked when the process
// last had an otherwise equal mask. For a mask not seen before, it does so if SIGILL and SIGSEGV are blocked. The
// handler stays reset.
#pragma once

#include <map>
#include <span>

#include "sim/guest/host/host_fd.h"
#include "sim/guest/host/tracee.h"

namespace mneme::sim::guest {

class Traps {
 public:
  explicit Traps(pid_t process) : process_(process) {}
  // For a child of fork(). Its memory has the parent's breakpoints, which nobody owns there.
  Traps(pid_t process, const Traps& parent);

  // `addresses` are addresses of instructions, in ascending order. Skips those that are not mapped.
  void insert(std::span<const uint64_t> addresses);
  void remove(uint64_t address);
  // The same for a debugger. A hit of a breakpoint that only the debugger has must leave no trace in the run.
  void insert_for_observer(uint64_t address);
  void remove_for_observer(uint64_t address);
  // Call when other code has been mapped over this range.
  void forget(uint64_t begin, uint64_t end);
  // Puts the program's own bytes into a copy of its memory.
  void hide(uint64_t address, std::span<uint8_t> copy) const;

  void note_mask(const Tracee& tracee);  // Call before each time slice of a thread.
  // Whether this stop of the thread is one of the breakpoints. If so, moves the thread back to the instruction.
  enum class Hit : uint8_t { kNone, kOfObserver, kOfRun };
  Hit take_hit(Tracee& tracee, Stop stop);
  // Executes the instruction under the breakpoint at which the thread stands, if there still is one. Returns the stop
  // if the thread reaches one on the way.
  std::optional<Stop> step_over(Tracee& tracee);

 private:
  struct Trap {
    uint8_t original = 0;
    uint32_t owners = 0;
    uint32_t observers = 0;
    bool is_of_run = false;  // True if the trap would exist without observers.
  };
  void erase_if_unused(uint64_t address);
  void restore_mask(const Tracee& tracee) const;
  int memory();
  void put(uint64_t address, uint8_t byte);

  pid_t process_;
  HostFd memory_;  // opened at its first use
  std::map<uint64_t, Trap> traps_;
  // The original bytes of removed traps. A mocking library may have saved the INT3, and may put it back.
  std::map<uint64_t, uint8_t> former_;
  std::map<uint64_t, bool> blocks_trap_;  // Whether SIGTRAP was last blocked, keyed by the rest of the signal mask.
};

}  // namespace mneme::sim::guest
