// Stops a spinning thread at a place that is the same in every run, so that other threads can run.
//
// A real timer interrupts a thread that computes for long (Stop::kBusy), at an instruction that differs between runs.
// The simulator then executes single instructions. If registers and memory return to an earlier state, the thread is in
// a cycle that only another thread can end, and the number of laps so far has left no trace. The thread is advanced to
// the lowest address of the cycle, and waits there. Otherwise it runs on as if nothing had happened.
//
// This needs no performance counters, which most virtual machines lack. A loop that counts its laps has no cycle, and
// needs an entry in Command::yield_points.
#pragma once

#include <vector>

#include "sim/guest/host/tracee.h"

namespace mneme::sim::guest {

// Hashes all writable memory. Returns nullopt if there is too much of it.
std::optional<uint64_t> hash_of_memory(const Tracee& tracee);

class Spin {
 public:
  explicit Spin(Tracee& tracee) : tracee_(tracee) {}

  // True if the thread is in a cycle of at most `max_instructions`. The thread is then at the cycle's beginning.
  bool find(size_t max_instructions);
  // After find(), when other threads have run: true if the thread is still in the cycle, and at its beginning again.
  bool continues();
  // After find() or continues() has returned false: the stop that the thread has reached meanwhile, or Stop::kBusy if
  // none.
  Stop stop() const { return stop_; }
  // After find() has returned false: the address of an instruction that the outermost function has executed, or 0.
  uint64_t loop_address() const;

 private:
  bool step();
  bool record_lap(size_t max_instructions);

  Tracee& tracee_;
  std::vector<Tracee::Place> cycle_;  // The thread's place after each instruction.
  Stop stop_ = Stop::kBusy;
};

}  // namespace mneme::sim::guest
