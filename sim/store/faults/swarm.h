// Decides which faults, operations and small limits a seed has, and completes the options and the plan with them.
#pragma once

#include "sim/store/plan/plan.h"

namespace mneme::sim {

// All options of the store, those of its faults included.
const OptionTable& kv_option_table();

class KvOptions : public Options {
 public:
  KvOptions() : Options(kv_option_table()) {}
};

// The machines that faults may strike.
FaultTargets fault_targets(const Options& options, uint64_t damageable);

// Draws the whole plan, or reads it if it is written. Store nodes are the machines from 1 on. kInvalid: what is written
// does not fit the run.
Result<Plan> make_plan(const Fate& fate, const Options& options, const PlanEdits& edits);

}  // namespace mneme::sim
