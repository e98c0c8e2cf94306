// Makes the runs of a search (sim/run/trials.h) in parallel, each in its own process.
#pragma once

#include <chrono>
#include <cstdint>

#include "sim/run/trials.h"

namespace mneme::cmd {

class TrialPool {
 public:
  using Clock = std::chrono::steady_clock;

  // `jobs`: the number of processes; 0: one per core. From `end` on, or after SIGINT, no run is made any more.
  TrialPool(bool black_box_only, unsigned jobs, Clock::time_point end = Clock::time_point::max());

  // Implements sim::RunTrials: pass std::ref(pool).
  bool operator()(const sim::Trials& trials);

  bool stopped() const;
  uint64_t runs() const { return runs_; }
  // Of the runs that have ended. A run that a second process began ahead and that was not needed is not counted.
  int64_t cpu_us() const { return cpu_us_; }

 private:
  const bool black_box_only_;
  const unsigned jobs_;
  const Clock::time_point end_;
  uint64_t runs_ = 0;
  int64_t cpu_us_ = 0;
};

}  // namespace mneme::cmd
