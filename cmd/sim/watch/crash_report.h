// Makes the result of a run whose process has ended without one.
#pragma once

#include <string_view>

#include "cmd/sim/watch/crash_note.h"

namespace mneme::cmd {

// Returns a failure of the property "check", "crash" or "hang". `status`: from wait(2). `output`: what the process has
// printed.
sim::RunResult describe_crash(const CrashNote& note, int status, std::string_view output);
// True for such a result.
bool is_crash(const sim::RunResult& result);
// From now on, the results that this process makes have no stack.
void omit_stacks();

}  // namespace mneme::cmd
