// The parts of a guest that Staller and Narrator use. They stay valid while the guest has threads.
#pragma once

#include <list>

#include "sim/guest/command.h"
#include "sim/guest/host/readiness.h"
#include "sim/guest/machine/process.h"
#include "sim/world/machine.h"

namespace mneme::sim::guest {

struct StallContext {
  Duration wall_time() const { return clocks.now(ClockKind::kWall); }  // since the Unix epoch

  Env& env;
  Machine& machine;
  const Command& command;
  const HostFd& root;  // the guest's root directory
  Readiness& readiness;
  Clocks& clocks;
  const std::list<Thread>& threads;
};

}  // namespace mneme::sim::guest
