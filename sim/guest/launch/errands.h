// Lets one machine run a command on another, beside the program of that machine (see Errand in command.h).
#pragma once

#include <map>
#include <memory>

#include "core/env/env.h"
#include "sim/guest/command.h"

namespace mneme::sim::guest {

class Errands {
 public:
  bool is_served(uint32_t machine) const { return queues_.contains(machine); }
  // Suspends until the errand has ended, and kills it if the caller is cancelled. Returns nullopt if the machine's
  // program does not run, or has ended meanwhile.
  std::optional<Exit> run(Env& env, uint32_t machine, Errand errand);
  // For Hooks::beside of that machine. Suspends until it is cancelled.
  void serve(Env& env, uint32_t machine, const RunErrand& run_errand);

 private:
  struct Order {
    Errand errand;
    std::optional<Exit> exit = {};
  };
  // The caller of run() owns its order, so an expired pointer means that the order was abandoned.
  using Queue = std::vector<std::weak_ptr<Order>>;

  // One queue for each machine. Each start of the machine creates a new one.
  std::map<uint32_t, std::shared_ptr<Queue>> queues_;
};

}  // namespace mneme::sim::guest
