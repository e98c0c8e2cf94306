// Crashes a system after each call that changes a file, as ALICE (OSDI '14) and CrashMonkey (OSDI '18) do.
//
//   const RunResult calm = run(CrashPoints::survey(recipe));       // without faults
//   const CrashPoints points(recipe, calm);
//   const RunResult killed = run(points.kill(7, 16));              // also lists up to 16 states of the disk
//   for (const uint64_t state : killed.files.disk_states) run(points.power_loss(7, state));
//
// Each of these is an ordinary run with one fault, so the system's own oracles judge the recovery, and a failure is an
// ordinary case. A crash comes at the end of its gap, when the server has sent all that it sends before the next
// change.
//
// Such a run also lists the first changes of the recovery, which are crash points in turn:
//
//   const CrashPoints deeper = points.after(7, 0, killed.files.changes);
#pragma once

#include "sim/run/draft.h"

namespace mneme::sim {

class CrashPoints {
 public:
  static Recipe survey(const Recipe& recipe);
  // `calm` is the result of running the recipe from survey().
  CrashPoints(const Recipe& recipe, const RunResult& calm);

  size_t size() const { return points_.size(); }
  const Cue& cue(size_t point) const { return points_[point].cue; }
  // False if the system does not survive power losses, or if its scenario asks for kills and for no power loss.
  bool has_power_losses() const { return has_power_losses_; }

  Recipe kill(size_t point, uint32_t most_disk_states) const;
  Recipe power_loss(size_t point, uint64_t disk_state) const;
  // Returns the crash points of the recovery from one crash. `disk_state` is 0 for the kill, and `changes` come from
  // the run with that crash.
  CrashPoints after(size_t point, uint64_t disk_state, const std::vector<FileChange>& changes) const;
  static constexpr uint32_t kChangesOfRecovery = 32;

 private:
  Draft with_crash(std::string_view kind, size_t point) const;

  Draft calm_;  // The base plan. Its only fault is the earlier crash, if there is one.
  std::vector<FileChange> points_;
  bool has_power_losses_;
  WorldTime faults_began_;
};

// Returns the changes of this run. Each gets the delay that reaches the end of its gap, but stays before `end`.
std::vector<FileChange> gaps_of(const RunResult& surveyed, WorldTime end);

}  // namespace mneme::sim
