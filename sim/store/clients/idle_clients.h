// Clients that connect to a node and send nothing, until the node has no descriptor left for another connection. A
// connection pool that has grown too large does the same, and so does an attacker.
//
// In runs with idle clients a node's process has few descriptors: those that the node reserves for itself, and
// some for clients. A node that needs a descriptor for a file and gets none is a finding.
#pragma once

#include <cstdint>

#include "core/env/env.h"

namespace mneme::sim {

// Opens `count` connections to the node after a third of `duration`, and keeps them for another third. Connections that
// the node closes are opened again. Suspends until all are closed.
Result<void> run_idle_clients(Env& env, const env::Address& node, int64_t count, Duration duration);

}  // namespace mneme::sim
