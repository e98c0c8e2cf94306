// Runs the commands of one test template, as the test composer of Antithesis does. The seed chooses the template.
//
//   before the faults   one first_
//   during them         one singleton_driver_, or any parallel_driver_ and serial_driver_; beside these, anytime_
//   after them          one eventually_, when all others are killed; or one finally_, if all others have completed
//
// A command that ends with an exit code other than 0 fails the run. Each command that starts must complete in some
// seed. All functions run on admin1, and suspend. A Verdict that they return is always a violation.
#pragma once

#include <list>

#include "sim/guest/launch/launcher.h"

namespace mneme::sim::guest {

class TestTemplate {
 public:
  // The references outlive this object. The scenario need not have a test.
  TestTemplate(Env& env, const Scenario& scenario, Launcher& launcher);

  std::optional<Verdict> run_first();
  // Returns when the faults are over and no command runs.
  void drive();
  std::optional<Verdict> run_last();
  // A violation if a command had to be killed, although no eventually_ was due.
  const std::optional<Verdict>& hang() const { return hang_; }

 private:
  struct Placed {
    const TestCommand* command;
    uint32_t machine;
  };

  bool has(std::string_view prefix) const { return commands_.contains(prefix); }
  uint64_t below(uint64_t n);
  const Placed& any(std::string_view prefix);
  WorldTime paced(WorldTime pause) const;
  void pause_up_to(WorldTime longest);
  bool are_faults_over() const { return launcher_.now() > launcher_.builder().faults_end(); }
  void wait_for_drivers();
  void start_drivers(fiber::Scope& scope);
  bool execute(const Placed& placed);
  std::optional<Verdict> execute_in_time(std::string_view prefix);

  Env& env_;
  Launcher& launcher_;
  std::map<std::string_view, std::vector<Placed>> commands_;  // Keyed by prefix.
  std::list<const Placed*> running_;
  std::optional<Verdict> hang_;
  uint64_t draws_ = 0;
  bool ends_eventually_ = false;
  uint32_t running_drivers_ = 0;
  uint32_t incomplete_ = 0;  // commands that have started, and have not ended with 0
};

}  // namespace mneme::sim::guest
