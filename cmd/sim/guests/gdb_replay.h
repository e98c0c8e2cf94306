// `mneme replay --gdb` for a run with stock programs.
//
// The run is made twice. The first one finds out how it ends, and which process to follow. The second one runs under
// gdb's control (sim/guest/inspection/gdb/debugger.h), and also stops when the failure is found.
#pragma once

#include "cmd/sim/time_travel.h"

namespace mneme::cmd {

struct GdbWish {
  std::optional<Moment> moment = {};  // When gdb starts. The default is the beginning of the program.
  bool at_failure = false;            // Start gdb at the failure instead of at `moment`.
  std::string process = {};           // See process_choice.h. If empty, sim::prime_suspect() chooses.
};

// Returns the exit code when gdb has ended. `print_result` is called if the run has come to its end by then, and
// returns the exit code.
int replay_in_gdb(const sim::Recipe& recipe, bool white_box, const GdbWish& wish,
                  const std::function<int(const sim::RunResult&)>& print_result);

}  // namespace mneme::cmd
