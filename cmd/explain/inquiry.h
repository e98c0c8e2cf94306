// Makes all runs that `explain` needs, within a limit of time.
//
// The first run is recorded, so there is a story as soon as that run has ended. Each later stage only improves the
// story, and ends early enough to leave time for the later stages:
//
//   stage                        without it
//   shrink, record the result    the story of the whole run
//   leave out each item          no notes "needed"
//   add each missing sync        all losses are named, also harmless ones
//   run without the stalls       a race has no run that passes beside it
//   find the decision            no "decided at", no run that passes
//   record the servers' states   a page without states
#pragma once

#include <expected>
#include <optional>
#include <string>

#include "cmd/explain/decision.h"
#include "cmd/explain/explain.h"
#include "cmd/explain/race.h"
#include "cmd/sim/shrink.h"

namespace mneme::cmd {

struct ExplainFlags : ShrinkFlags {
  std::string html;
  std::string within;  // The time limit for all stages. If empty, two minutes more than ShrinkFlags::limit.
};

// All that `explain` has found out about one failing case.
struct Explained {
  Case c;
  std::string path;  // The argument for `replay`: the path of the case, or the seed.
  RecordedRun run;
  Story story = {};
  sim::PlanSize needed = {};
  sim::PlanSize planned = {};
  std::optional<Race> race = {};
  std::optional<Decision> decision = {};
  std::optional<RecordedRun> passing = {};  // The run of Decision::passing. Only the HTML page needs it.
  bool complete = true;                     // False if a stage ran out of time.
};

// On an error, prints it and returns the exit code. Blocks the thread.
std::expected<Explained, int> inquire(const Case& c, const ExplainFlags& flags);

}  // namespace mneme::cmd
