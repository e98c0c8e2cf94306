// The system `real-nodes`: a kv run (sim/store/run.h) whose nodes are processes of `mneme node`, run as guests
// (sim/guest/kernel/guest.h). So net/, disk/ and cmd/store/node.cc are under test, which other runs replace.
//
// Options, fault plan and clients are those of `kv`. The run checks that the history is linearizable, including a last
// read of every key; that each node serves after healing and while no fault lasts; and that a node ends only if a fault
// explains it.
//
// Operations on shards, silent rollback and the unrestricted regime need the state of the replicas, so they are
// refused. Options that `mneme node` has no flag for have no effect, and sizes are rounded up to MiB.
#pragma once

#include "sim/run/run.h"

namespace mneme::cmd {

sim::SystemKind real_nodes_system();

}  // namespace mneme::cmd
