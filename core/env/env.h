// Env: the scheduler and the interfaces from which core code gets time, connections, files, random numbers, log output
// and further cores.
//
// Core code has no other source of any of these, or of concurrency. `net` and `disk` implement the interfaces for
// real nodes, `sim` implements them for simulated ones, and core code cannot tell the difference.
#pragma once

#include "core/base/default_tuning.h"
#include "core/env/clock.h"
#include "core/env/disk.h"
#include "core/env/network.h"
#include "core/env/random.h"
#include "core/env/trace.h"
#include "core/env/workers.h"
#include "core/fiber/fiber.h"

namespace mneme {

// One Env per reactor. The referenced objects must outlive every object that holds a copy of the Env.
struct Env {
  fiber::Scheduler& scheduler;
  env::Clock& clock;
  env::Network& network;
  env::Disk& disk;
  env::Random& random;
  env::Trace& trace;
  const Tuning& tuning = default_tuning();  // the system's own type, if it has one
  const env::Workers& workers = env::kNoWorkers;
};

}  // namespace mneme
