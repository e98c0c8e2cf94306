// Says where and in which state replicas executed the operations of a violation, for `mneme explain`.
//
// The sentences state only what the oracle has observed. They name a fact if a correct execution depends on it: whether
// a leader was still the newest one, had committed in its term, or relied on a lease; what a session still had to know.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/store/cluster/agreed_logs.h"

namespace mneme::sim {

// What the replica did, without its name: "answers GET k3 from its state at index 5".
std::string text_of(const Execution& execution, const OpRecord& operation);

// One or two sentences about the cause; empty: nothing is known beyond the summary. `executions` has those of each
// operation, by time.
std::string cause_of(std::span<const OpRecord> operations, std::span<const std::vector<Execution>> executions);

}  // namespace mneme::sim
