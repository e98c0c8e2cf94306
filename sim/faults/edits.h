// Changes to the plan of a run, which make a failing run smaller (sim/run/shrink.h).
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "sim/world/event.h"

namespace mneme::sim {

// A plan in words (sim/faults/words.h): all that happens in the run.
struct WrittenPlan {
  std::set<std::string> faults;
  std::set<std::string> operations;  // of clients
  std::set<std::string> clients;     // what each client is like, as far as the system draws it
  bool operator==(const WrittenPlan&) const = default;
};

struct PlanEdits {
  // What is left out of the plan that the seed draws.
  std::set<uint64_t> faults;                           // by Fault::item
  std::set<std::pair<uint32_t, uint32_t>> operations;  // of clients: (client, nth), both from 0
  std::optional<WrittenPlan> written;  // takes the place of what the seed draws and of the changes above
  // All stalls of the threads of stock programs, in words (sim/run/stall.h). Nothing: the seed draws them.
  std::optional<std::set<std::string>> stalls;
  WorldTime end = INT64_MAX;  // what is planned from this time on is left out, and everything is healed
};

}  // namespace mneme::sim
