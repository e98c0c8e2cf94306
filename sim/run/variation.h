// Random changes to a failing run, for the shrinker (shrink.h).
//
// Many failures need a coincidence, such as a power loss during one particular sync. Then each item seems needed,
// because without it the coincidence is missed. With other timing, a smaller plan may meet the coincidence again:
//
//   Variation variation(seed, nth);
//   variation.leave_out(draft);
//   variation.retime(draft, ambushes);
#pragma once

#include <span>

#include "sim/run/draft.h"

namespace mneme::sim {

// The options above their benign value that the shrinker may lower, as places in their table. Times, and rates that
// cannot be 0, depend on each other, so lowering one of them could cause a failure without a bug.
std::vector<size_t> lowerable_options(const Options& options);
// Gives the option its benign value. If that takes servers away, their faults strike others.
void make_benign(Draft& draft, size_t option);
// Replaces the operations from `from` up to `to` by one for each key, which writes as much (SystemKind::combine).
void combine_operations(Draft& draft, WorldTime from, WorldTime to);

class Variation {
 public:
  // Equal arguments give equal changes.
  Variation(uint64_t seed, uint64_t nth) : fate_(seed), nth_(nth) {}

  // Leaves out at least one item; of a large plan, most items. The plan must not be empty.
  void leave_out(Draft& draft);
  // Leaves out some operations, and gives the last few of the others new times close to each other. In a race, the
  // first operations often only delay those that must overlap. The plan must have at least two operations.
  void crowd_operations(Draft& draft);
  // Changes when things happen, but not what happens. A fault in which one of `ambushes` has ended may become that
  // ambush again, which finds its moment with any timing.
  void retime(Draft& draft, std::span<const FaultPtr> ambushes);

 private:
  uint64_t below(uint64_t n) { return fate_.between(0, n - 1, Choice::kPlan, nth_, ++draws_); }
  bool percent(uint64_t n) { return below(100) < n; }
  WorldTime time_up_to(WorldTime most);  // each order of magnitude from a thousandth of `most` on is equally likely
  void thin_out(Draft& draft);
  void leave_out_one(Draft& draft);
  void close_gaps(Draft& draft);
  void lay_ambushes(Draft& draft, std::span<const FaultPtr> ambushes);

  Fate fate_;
  uint64_t nth_;
  uint64_t draws_ = 0;
};

}  // namespace mneme::sim
