// Lets each seed of the default scenario draw its kind: a cluster with all options open, or a built-in scenario.
//
//   mneme replay 12                        if this seed draws node_drill, it has the same run as
//   mneme replay 12 --scenario node_drill
//
// Any other option selects a cluster, so scenarios, cases and command lines with --set never draw a kind.
#pragma once

#include "sim/run/run.h"

namespace mneme::cmd {

// kv_system() with the option `kind`.
sim::SystemKind kv_system_with_kinds();

}  // namespace mneme::cmd
