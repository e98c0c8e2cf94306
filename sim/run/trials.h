// Runs changed copies of a failing recipe, and tells which of them fail in the same way.
//
// "The same way" means the same property and the same kind of summary (signature_of), so that a search does not slip
// to another bug.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "sim/run/run.h"

namespace mneme::sim {

// What a failure has in common with others of the same kind: the property and the words of the summary without names,
// numbers and commands. Empty if the run has not failed.
std::string signature_of(const RunResult& result);

// The time by which everything that shows the violation has happened; -1: unknown.
WorldTime violated_at(const RunResult& failed);

struct Trials {
  size_t count = 0;
  std::function<Recipe(size_t nth)> recipe;  // from 0; may be called in another process, so it changes nothing
  // Receives the results in the order of their numbers, whichever run ends first. False: no more are needed.
  std::function<bool(size_t nth, const RunResult& result)> take;
  // Ends each run just before PlanEdits::end, which saves the time of healing and judging. Only violations that are
  // reported during the run are found then.
  bool cut = false;
};

// Makes the runs, possibly several at once. Blocks the thread. False: the user wants to stop, so results are missing.
using RunTrials = std::function<bool(const Trials& trials)>;

// True if the violation was reported so long before the end of the recipe that Trials::cut does not change the run.
bool fails_before_end(const Recipe& recipe, const RunResult& failed);

}  // namespace mneme::sim
