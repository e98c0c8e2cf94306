// Starts nodes with the mistakes that operators make, in a cluster at rest.
//
//   - A member with flags that contradict its data directory must end with an error that names the cause.
//   - A member on another port must not take that address unless it advertises it.
//   - A new node with an address that others cannot use must be refused.
//
// The later steps of the audit show that none of this has harmed the member or the cluster.
#pragma once

#include "sim/store/oracles/audit/audit.h"

namespace mneme::sim {

// Runs a process on the machine, and waits for its end.
using RunOnMachine = std::function<Result<void>(Machine&, Machine::Program)>;

// `machine` serves, and its disk is intact. Suspends a fiber of the world. The error describes a violation.
Result<void> audit_starts(const KvAudit::Parts& run, uint32_t machine, const RunOnMachine& run_on);

}  // namespace mneme::sim
