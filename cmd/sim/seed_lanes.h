// Runs many seeds or cases in parallel, each in its own process (seed_process.h).
//
// A lane is a process that runs its share one after another. With --verify, each lane has a second lane that runs the
// same seeds again and looks for anything that the seed does not control:
//
//                 first lane                     second lane
//   process       forked from `sim`              started anew with `sim-lane`, so addresses differ
//   memory        as the allocator returns it    filled with another pattern (MALLOC_PERTURB_)
//   branches      forked from their run          run from the beginning
#pragma once

#include <csignal>
#include <functional>
#include <string>
#include <vector>

#include "cmd/sim/case_file.h"
#include "cmd/sim/seed_process.h"

namespace mneme::cmd {

struct LanePlan {
  std::function<Case(uint64_t number)> run;  // returns the run with this number, such as that of a seed
  uint64_t first = 1;                        // number of the first run
  uint64_t last = 200;
  unsigned lanes = 1;                         // number of lanes, without the second ones
  uint64_t energy = 0;                        // limit of branches per seed
  bool verify = false;                        // also start the second lanes
  std::vector<std::string> worker_arguments;  // of `sim-lane`: those that describe the recipe
  bool cut = false;                           // as in sim::Trials
  bool stacks = true;        // false: reports of crashes have no stack, which saves the time to name its calls
  sim::RunHooks hooks = {};  // for observers of the runs in first lanes
};

// Becomes 1 at SIGINT or SIGTERM, from the first call of run_lanes() on.
extern volatile std::sig_atomic_t interrupted;

// Makes all runs of the plan. Calls take() with each outcome; the outcome of a run comes before those of its branches,
// and runs end in any order. Calls tick() a few times per second. Stops early if one of the two returns false. Returns
// false if a lane has failed, which is a bug in the harness.
bool run_lanes(const LanePlan& plan, const std::function<bool(SeedOutcome)>& take, const std::function<bool()>& tick);

// The main loop of lane number `lane`, from 0. Writes the outcomes to `fd`. `second`: this is a second lane.
void lane_main(const LanePlan& plan, unsigned lane, bool second, int fd);

}  // namespace mneme::cmd
