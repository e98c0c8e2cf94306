// Runs the programs of one run, and collects their output, their assertions, their crashes and the findings of their
// sanitizers.
//
// Functions with an Env suspend, and concern the machine of their caller. Machines are given by their numbers.
#pragma once

#include "sim/guest/antithesis/assertions.h"
#include "sim/guest/inspection/inspection.h"
#include "sim/guest/kernel/guest.h"
#include "sim/guest/launch/errands.h"
#include "sim/guest/launch/last_lines.h"
#include "sim/guest/launch/scenario.h"
#include "sim/guest/schedule/stall_plan.h"
#include "sim/guest/volumes/shared_volumes.h"
#include "sim/run/run_control.h"

namespace mneme::sim::guest {

class Launcher {
 public:
  static constexpr WorldTime kNoLimit = INT64_MAX;

  // `trouble` receives the error, if any, that leaves the run without a verdict. The references outlive this object.
  Launcher(const Scenario& scenario, Builder& builder, std::optional<Error>& trouble);

  Builder& builder() const { return builder_; }
  RunControl& control() const { return control_; }
  WorldTime now() const { return builder_.world().now(); }
  WorldTime time_option(std::string_view name) const { return builder_.option(name) * kMillisecond; }
  // The option, plus the time of `extra_syncs` on the slowest disk. PostgreSQL, for one, syncs a thousand files before
  // it recovers, which takes a minute in some seeds.
  // After a long outage, backoff() is added too.
  WorldTime time_limit(std::string_view option) const;
  // After a long outage, how long it may take until TCP or a program tries again, because their pauses double.
  WorldTime backoff() const;

  Result<void> write_files(Env& env, const Program& program);
  // Like run_guest(); fills in the hooks that are empty. After give_up(), suspends until the run ends.
  Exit run(Env& env, Command command, const std::function<void(std::string_view)>& on_line = {},
           const std::function<void()>& wait_for_stop = {});
  // Repeats the program until it succeeds. If that takes longer than `limit`, returns a violation of the property.
  std::optional<Verdict> insist(Env& env, const Program& program, const std::string& property, WorldTime limit);
  // Returns such a violation unless the program succeeds at its only attempt.
  std::optional<Verdict> run_once(Env& env, const Program& program, const std::string& property, WorldTime limit);

  // Polls `is_done`, which may be empty, for at most `limit`, and returns its last answer. A wait with a limit does not
  // count against `heal_timeout`.
  bool wait_until(Env& env, const std::function<bool()>& is_done, WorldTime limit = kNoLimit);
  void wait_for(Env& env, WorldTime time);
  // Runs `work`, and cancels it when `is_over` returns true or after `limit`.
  void work_until(Env& env, const std::function<void()>& work, const std::function<bool()>& is_over,
                  WorldTime limit = kNoLimit);

  // Adds a line to the output of the caller's machine.
  void keep_line(std::string_view line);
  // Lines for Verdict::details.
  std::string last_lines(uint32_t machine, size_t max_lines = LastLines::kUsualLines) const;
  // The same with its first threads, for a machine that seems to hang.
  std::string last_lines_and_threads(uint32_t machine) const;
  // Ends the run without a verdict.
  void give_up(Error trouble);
  // True while a fault lasts, and for `recovery` afterwards.
  bool is_fault_recent() const;
  // The violation if a child process of the caller's machine has crashed, and nothing excuses that.
  Verdict crash_of(const std::string& program, int signal) const;
  // How to set a key of the section [properties], in words: "write KEY = VALUE under [properties]".
  std::string how_to_set(std::string_view key, std::string_view value) const;
  // The system calls that the simulator has answered, on all machines.
  uint64_t calls() const { return calls_; }
  // Returns the kernel of each machine whose guest is running.
  const std::map<uint32_t, Kernel*>& kernels() const { return kernels_; }
  // When a program first said that the setup is complete.
  std::optional<WorldTime> setup_completed_at() const { return setup_completed_at_; }

  Assertions assertions;
  Errands errands;
  Inspection inspection;
  StallPlan stalls;

 private:
  void begin_run();
  void add_hooks(Hooks& hooks);
  std::optional<Verdict> attempt(Env& env, const Program& program, const std::string& property, WorldTime limit,
                                 bool repeats);
  std::optional<Error> failure_to_start(const Command& command, const Exit& exit, WorldTime lifetime) const;
  void take_sdk_message(std::string_view json);

  const Scenario& scenario_;
  Builder& builder_;
  RunControl& control_;
  std::optional<Error>& trouble_;
  std::optional<Tracer> tracer_;  // made with the first guest: System::build() is also called for a plan, without a run
  std::optional<SharedVolumes> shared_volumes_;   // Also made with the first guest.
  std::map<uint32_t, LastLines> lines_;           // Keyed by machine number.
  std::map<uint32_t, std::string> acknowledged_;  // The content of kAcknowledgedFile on each machine.
  std::map<uint32_t, Kernel*> kernels_;
  uint64_t calls_ = 0;
  std::optional<WorldTime> setup_completed_at_;
};

}  // namespace mneme::sim::guest
