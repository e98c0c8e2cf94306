// Lets a person look into the guests of one run. Machines are given by their numbers.
#pragma once

#include "sim/guest/kernel/kernel.h"
#include "sim/run/inspector.h"

namespace mneme::sim::guest {

class Watcher;

class Inspection {
 public:
  Inspection();
  ~Inspection();

  // Adds the hooks for the next guest of this machine.
  void add_hooks(Machine& machine, Hooks& hooks);

  // Returns null if no guest runs on the machine.
  Kernel* kernel_of(uint32_t machine) const { return kernels_.contains(machine) ? kernels_.at(machine) : nullptr; }
  // These two implement Inspector.
  std::string threads_of(uint32_t machine) const;
  GuestInspector* guests() const;

 private:
  std::map<uint32_t, Kernel*> kernels_;  // The kernel of each running guest.
  const std::unique_ptr<Watcher> watcher_;
};

}  // namespace mneme::sim::guest
