// Finds out what a failure needs of each fault and client operation, by runs without the item or with other values.
//
//   needed, on any server, for at least 0.31s
//
// "For at least" means that a slightly lower value passes, and that twice and four times the value fail. A value that
// is not mentioned cannot be changed freely, and has no such threshold.
#pragma once

#include <string>
#include <vector>

#include "sim/run/draft.h"
#include "sim/run/trials.h"

namespace mneme::sim {

// A note for each item, by its place in the Draft. Empty: not tried.
struct Necessity {
  std::vector<std::string> faults;
  std::vector<std::string> operations;
  // Without the items that are "not needed". The run also fails if all of these are left out together.
  PlanSize needed = {};

  static Necessity untried(const Draft& draft) {
    return {std::vector<std::string>(draft.faults.size()), std::vector<std::string>(draft.operations.size()),
            draft.size()};
  }
};

// `failed`: the result of the draft. Makes at most 100 runs, and fewer if they are long.
Necessity find_necessity(const Draft& draft, const RunResult& failed, const RunTrials& run_trials);

}  // namespace mneme::sim
