// Chooses where `sim --crash-points` crashes a recovery.
//
// There are too many crash points in all recoveries to try each, but most recoveries begin with the same changes. So
// crash points are grouped by *place*: the sequence of kinds of change since the restart. Each place is chosen once,
// the shortest first, before any is chosen again after another kind of first crash. The choice does not depend on the
// order of the calls to add().
#pragma once

#include <map>
#include <memory>

#include "sim/faults/cue.h"

namespace mneme::cmd {

// One run with a crash.
struct CrashRun {
  size_t point;
  uint64_t disk_state;  // 0: a kill
  auto operator<=>(const CrashRun&) const = default;
};

class Recoveries {
 public:
  struct Choice {
    CrashRun first;
    std::shared_ptr<const std::vector<sim::FileChange>> changes;  // The changes in the recovery from `first`.
    size_t point;                                                 // An index into `changes`.
  };

  // `cue` says where `run` crashed, and `changes` are those of its recovery.
  void add(CrashRun run, const sim::Cue& cue, std::vector<sim::FileChange> changes);
  std::vector<Choice> choose(size_t max_choices) const;
  uint64_t points() const { return points_; }  // The number of crash points in all recoveries.

 private:
  // Keyed by a hash of the place, then by a hash of the kind of first crash.
  std::map<uint64_t, std::map<uint64_t, Choice>> places_;
  uint64_t points_ = 0;
};

}  // namespace mneme::cmd
