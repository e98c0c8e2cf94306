// Makes a run branch (branching.h): takes the branches of the run's recipe, and asks RunHooks::branch for new ones.
// Also carries out Recipe::redraw and Recipe::synced.
//
// Where a branch begins, the world draws later decisions from a new seed, and the faults that are still to come are
// drawn anew, unless the recipe has a written plan.
#pragma once

#include "sim/faults/faults.h"
#include "sim/run/run.h"

namespace mneme::sim {

class Brancher {
 public:
  // Create it before the run begins: it sets RunTrace::after_event, and replaces RunTrace::after_probe by a function
  // that also calls the one of `faults`. `kinds` and `options` are those with which the run's faults were drawn. All
  // references outlive this object.
  Brancher(Faults& faults, std::span<const FaultKind> kinds, const Options& options, const Recipe& recipe,
           const RunHooks& hooks);
  Brancher(const Brancher&) = delete;
  Brancher& operator=(const Brancher&) = delete;

  // Asks for no more branches, because the run has a finding. Still takes those of the recipe.
  void stop_asking() { asks_ = false; }

 private:
  void reached(Probe probe, uint32_t actor);
  void event_begins(uint64_t number, uint64_t hash);
  void take(const Branch& branch);

  Faults& faults_;
  const std::span<const FaultKind> kinds_;
  const Options& options_;
  const Recipe& recipe_;
  const RunHooks& hooks_;
  size_t taken_ = 0;          // number of the recipe's branches that the run has taken
  std::vector<Probe> first_;  // probes reached for the first time since the last event began; for hooks.branch
  bool due_ = false;          // the run has reached the place of the recipe's next branch
  Branch place_;              // where the run has reached the first probe of first_
  bool asks_ = true;
  bool redrawn_;  // there is nothing more to do for Recipe::redraw
};

}  // namespace mneme::sim
