// The simulated workers of one process: implements env::Workers.
//
// A job runs at a drawn moment, and its fiber resumes at a later one. Each delay is between 2 and 512 microseconds.
// Occasionally the operating system gives the threads no core for up to 50 ms. Jobs use none of the reactor's time.
#pragma once

#include <functional>
#include <vector>

#include "core/env/workers.h"
#include "sim/world/fate.h"

namespace mneme::sim {

class Machine;

class MachineWorkers final : public env::Workers {
 public:
  explicit MachineWorkers(Machine& machine) : machine_(machine) {}

  bool are_parallel() const override;
  // Called when the process crashes: wakes the fibers that wait for jobs, which then throw Cancelled.
  void crashed();

 private:
  struct Delay;
  void execute(const std::function<void()>& work) const override;
  void wait() const;

  Machine& machine_;
  mutable TimedCount delays_;
  mutable std::vector<Delay*> pending_;  // on the stacks of the fibers in wait()
};

}  // namespace mneme::sim
