// Finds in the trace of a run what the clients really did for the operations of its plan.
//
// The plan alone does not tell: a client may call an operation late or never, fill in arguments, or send several
// commands for it. So clients log each call and return as an event with the number of the planned operation.
#pragma once

#include <string>
#include <vector>

#include "cmd/explain/explain.h"

namespace mneme::cmd {

struct Performed {
  sim::WorldTime at;  // The time of the first call, or the planned time if there was no call.
  std::string client;
  std::string text;             // "calls MSET a 1 b 2 -> OK"
  bool is_in_evidence = false;  // RunResult::evidence has the operation, too
};

// Returns one element for each of `planned`. Ignores calls and returns after `until`.
std::vector<Performed> as_performed(const RecordedRun& run, const std::vector<sim::ClientOperation>& planned,
                                    sim::WorldTime until);
// Returns the calls up to `until` that the plan does not list: the closing operations of a workload. If a call was
// repeated, only its last attempt is returned.
std::vector<Performed> last_unplanned_calls(const RecordedRun& run, sim::WorldTime until);

}  // namespace mneme::cmd
