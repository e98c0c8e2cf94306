// Chooses where `sim --crash-points` crashes a recovery.
//
// All crash points of all recoveries are too many, but most recoveries begin with the same changes. So a place is a
// sequence of kinds of change since the restart. Each place is chosen once, the shortest first, before any is chosen
// again after another kind of first crash. The choice does not depend on the order of add().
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
    std::shared_ptr<const std::vector<sim::FileChange>> changes;  // of the recovery from `first`
    size_t point;                                                 // among these
  };

  // `cue`: of the crash.
  void add(CrashRun run, const sim::Cue& cue, std::vector<sim::FileChange> changes);
  std::vector<Choice> choose(size_t most) const;
  uint64_t points() const { return points_; }  // of all recoveries

 private:
  std::map<uint64_t, std::map<uint64_t, Choice>> places_;  // by hashes of the place, and of the kind of first crash
  uint64_t points_ = 0;
};

}  // namespace mneme::cmd
