// Decides which faults, operations and small limits a seed has, and completes the options and the plan with them.
//
// Options::expand() draws each option from its range. One pass then gives each its value, and the timeouts follow from
// the result (plan/timeouts.h). Nothing else changes an option.
#pragma once

#include <vector>

#include "sim/store/plan/plan.h"
#include "sim/world/options.h"

namespace mneme::sim {

// All options of the store, those of its faults included.
const OptionTable& kv_option_table();
// The same options, for a caller that adds to the reconciling of that table.
OptionTable make_kv_option_table(OptionTable::Reconcile reconcile);

class KvOptions : public Options {
 public:
  KvOptions() : Options(kv_option_table()) {}
};

// The machines that faults may strike.
FaultTargets fault_targets(const Options& options, uint64_t damageable);

// Draws the whole plan, or reads it if it is written. Store nodes are the machines from 1 on. Returns kInvalid if the
// written plan does not fit the run.
Result<Plan> make_plan(const Fate& fate, const Options& options, const PlanEdits& edits);

// Makes the rare features of runs meet. A feature is a small limit, a kind of fault, an operation of the cluster, or
// any other option that is seldom drawn.
//
// Independent draws leave some of the thousands of pairs of features out of hundreds of seeds. So half of the seeds
// follow a schedule, in rounds of kSeedsPerRound. A round hashes each feature to one of the 13 points of the projective
// plane of order 3, and each of its 13 scheduled seeds gets the features on one line. Any two points lie on a common
// line, so every pair of features meets in every round, however many features there are. A line has 4 points, so a
// seed gets less than a third of them. The next round hashes anew, which varies the triples.
//
// The other seeds keep their independent draws, because some bugs show only if whole families of faults are absent.
inline constexpr uint64_t kSeedsPerRound = 26;  // a round begins at each multiple

// The options of the store that are features. A feature is present if its option differs from OptionSpec::benign().
[[nodiscard]] const std::vector<const OptionSpec*>& kv_features();

}  // namespace mneme::sim
