// Counts situations over many runs, so that a run can branch (branching.h) where it meets a new one.
//
// A situation is a hash of four things: the probe that a server reaches, whether the server leads, the operation in
// which it takes part, and the kind of fault under way. For example: a follower installs a snapshot during a split,
// while a disk stalls. The idea is that of coverage-guided fuzzing, with situations instead of edges of the code.
//
//   novelty.begin_run();
//   if (novelty.meet(situation)) ...   // branch here
//
// The object has no pointers, so the processes of consecutive runs can share it through a mapping. `sim` does not use
// this class, because new seeds reach more per second (docs/internals/DETECTION.md); callers may set RunHooks::novelty.
#pragma once

#include <array>
#include <cstdint>
#include <utility>

namespace mneme::sim {

class Novelty {
 public:
  // A situation is new if fewer than one in so many earlier runs have met it.
  static constexpr uint64_t kRunsPerSighting = 200;
  // In the first runs nearly everything would be new, so they only count.
  static constexpr uint64_t kCountingRuns = 16;

  void begin_run() { ++runs_; }
  // Counts the situation, once in each run. True: the situation is new, and this run meets it for the first time.
  bool meet(uint64_t situation) {
    Sightings& seen = table_[situation % table_.size()];
    if (std::exchange(seen.last_run, runs_) == runs_) return false;
    return seen.runs++ * kRunsPerSighting < runs_ && runs_ > kCountingRuns;
  }

 private:
  struct Sightings {
    uint32_t runs = 0;
    uint32_t last_run = 0;
  };

  uint32_t runs_ = 0;
  std::array<Sightings, 1 << 16> table_;  // situations that share a place count as one
};

}  // namespace mneme::sim
