// Runs the programs of one run, and keeps their last lines of output for the reports of failures.
//
// Functions with an Env suspend, and concern the machine of their caller. Machines are given by their numbers.
#pragma once

#include <deque>

#include "sim/guest/guest.h"
#include "sim/guest/scenario.h"
#include "sim/run/run_control.h"

namespace mneme::sim::guest {

class Launcher {
 public:
  static constexpr WorldTime kNoLimit = INT64_MAX;

  // `trouble` receives the reason why the run means nothing, if there is one. Both references outlive this object.
  Launcher(Builder& builder, std::optional<Error>& trouble);

  Builder& builder() const { return builder_; }
  RunControl& control() const { return control_; }
  WorldTime now() const { return builder_.world().now(); }
  WorldTime time_option(std::string_view name) const { return builder_.option(name) * kMillisecond; }
  // The option, plus the time of `extra_syncs` on the slowest disk. PostgreSQL, for one, syncs a thousand files before
  // it recovers, which takes a minute in some seeds.
  WorldTime time_limit(std::string_view option) const;

  Result<void> write_files(Env& env, const Program& program);
  // Like run_guest(). After trouble, suspends until the run ends.
  Exit run(Env& env, Command command, const std::function<void(std::string_view)>& on_line = {},
           const std::function<void()>& wait_for_stop = {});
  // Repeats the program until it succeeds. If that takes longer than `limit`, returns a violation of the property.
  std::optional<Verdict> insist(Env& env, const Program& program, const std::string& property, WorldTime limit);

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
  std::string last_lines(uint32_t machine) const;
  // Ends the run without a verdict.
  void give_up(Error trouble);

 private:
  Builder& builder_;
  RunControl& control_;
  std::optional<Error>& trouble_;
  std::optional<Tracer> tracer_;  // made with the first guest: System::build() is also called for a plan, without a run
  std::map<uint32_t, std::deque<std::string>> lines_;  // by machine
};

}  // namespace mneme::sim::guest
