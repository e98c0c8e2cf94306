// The report of `mneme sim`, from the first outcome to the exit code.
#pragma once

#include <chrono>

#include "cmd/sim/tally.h"

namespace mneme::cmd {

// Collects the outcomes of all seeds, shows progress and failures as they come, and prints the summary.
class SeedReport {
 public:
  SeedReport(const SimFlags& flags, const sim::Recipe& recipe, const Wanted& wanted, std::optional<CorpusResult> corpus)
      : flags_(flags), recipe_(recipe), wanted_(wanted) {
    tally_.corpus = std::move(corpus);
  }

  // Takes one outcome. Returns false if no more seeds are wanted.
  bool take(SeedOutcome outcome);
  // Called several times a second. Returns false if the user or --for has ended the run.
  bool tick();
  // Returns the exit code. `healthy` is true if no worker process has failed.
  int finish(bool healthy);

 private:
  void compare_second_run(const SeedOutcome& outcome);
  void add_failure(SeedOutcome outcome);
  void add_inconclusive(const SeedOutcome& outcome);
  void settle_single_runs(bool complete);
  std::vector<Problem> list_problems(int exit) const;
  std::string progress(double elapsed) const;
  uint64_t hash_of_all();
  int exit_code(bool healthy) const;
  Result<void> write_reports(const std::vector<Problem>& problems);

  const SimFlags& flags_;
  const sim::Recipe& recipe_;
  const Wanted& wanted_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  Tally tally_;
  std::string refusal_;      // see SeedOutcome::refused()
  std::set<RunId> aborted_;  // Inconclusive runs that a limit of real time has ended. They have no trace hash.
  bool stop_ = false;        // a failure or divergence ends the run, because --keep-going is not given
  bool cut_ = false;         // the user or --for has ended the run
};

}  // namespace mneme::cmd
