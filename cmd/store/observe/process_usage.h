// Asks the kernel for the CPU time and the memory of this process.
#pragma once

#include "core/cluster/config.h"

namespace mneme::cmd {

// Implements node::Config::process_usage. Call it on the reactor's thread.
[[nodiscard]] node::ProcessUsage process_usage();

}  // namespace mneme::cmd
