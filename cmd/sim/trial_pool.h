// Makes the runs of a search (sim/run/trials.h) in parallel, each in its own process. Shows the progress on stderr, and
// ends the runs when the time is up.
//
//   TrialPool pool(false, jobs);
//   pool.begin("shrinking", Clock::now() + 60s);
//   sim::shrink(recipe, failed, std::ref(pool), ...);
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "cmd/sim/seed_lanes.h"
#include "sim/run/trials.h"

namespace mneme::cmd {

class TrialPool {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr Clock::time_point kNoEnd = Clock::time_point::max();

  // `jobs`: the number of processes; 0: one per core.
  TrialPool(bool black_box_only, unsigned jobs);

  // Names the work that follows, for the line about the progress. From `end` on, no run is made any more.
  void begin(std::string work, Clock::time_point end = kNoEnd);
  // Implements sim::RunTrials: pass std::ref(pool). Makes no run after SIGINT. Leaves the line about the progress on a
  // terminal, so call show_progress("") before other output.
  bool operator()(const sim::Trials& trials);
  // Makes one run. The pool sets RunHooks::white_box. Nothing: the time is up, or SIGINT came during this run.
  std::optional<SeedOutcome> run(const sim::Recipe& recipe, const sim::RunHooks& hooks = {});

  // True if a run was left out or ended early since this pool was made.
  bool stopped() const { return stopped_; }
  uint64_t runs() const { return runs_; }
  // Of the runs that have ended. A run that a second process began ahead and that was not needed is not counted.
  int64_t cpu_us() const { return cpu_us_; }

 private:
  // `goes_on` is called a few times per second.
  void run_all(const LanePlan& plan, const std::function<bool(SeedOutcome)>& take,
               const std::function<bool()>& goes_on);
  void show(std::string_view detail) const;

  const bool black_box_only_;
  const unsigned jobs_;
  const Clock::time_point made_ = Clock::now();
  std::string work_;
  Clock::time_point end_ = kNoEnd;
  bool stopped_ = false;
  uint64_t runs_ = 0;
  int64_t cpu_us_ = 0;
};

}  // namespace mneme::cmd
