// Ends the process of a run that hangs, after it has filled in its crash note.
//
// A stall is real time in which virtual time stands still. A timer signal samples the process, and counts
//   - the CPU time of fibers of machines. So waiting for a core does not count, nor do oracles and checkers;
//   - time in which any fiber sleeps in the kernel, unless it waits for paging or for the reader of its output.
// A run hangs if one stall reaches the hang limit, or if the whole run takes 60 times as long and at least five
// minutes. A process in a debugger never hangs.
#pragma once

#include "cmd/common/command_line.h"
#include "core/base/time.h"
#include "sim/run/run.h"

namespace mneme::cmd {

// Adds --hang-after, which sets the hang limit of this process and of all that it starts.
void add_hang_limit(CLI::App& app);
Duration hang_limit();  // 0: none
// Shortens the limit after a run has hung, for commands that go on to repeat that run with small changes.
// `longest_stall` is the longest stall in that run that has ended.
void shorten_hang_limit(Duration longest_stall);

// Call both after note_crashes_in(), and again after each fork. Stalls are not watched in a run with guests, because
// the simulator waits for their processes, which have a limit of their own.
void watch_for_stalls(const sim::SystemKind& system);
void limit_time_of_run();

// While this object exists, no time counts in this process. Pauses do not nest.
class WatchdogPause {
 public:
  WatchdogPause();
  ~WatchdogPause();
  WatchdogPause(const WatchdogPause&) = delete;
  WatchdogPause& operator=(const WatchdogPause&) = delete;

 private:
  unsigned seconds_left_;  // What was left of the time limit for the whole run.
};

// True if a debugger is attached to this process.
bool is_traced();

}  // namespace mneme::cmd
