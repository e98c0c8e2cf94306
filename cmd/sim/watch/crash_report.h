// Makes the result of a run whose process has ended without one.
#pragma once

#include <string_view>

#include "cmd/sim/watch/crash_note.h"

namespace mneme::cmd {

// Returns a failure of the property "check", "crash" or "hang". `status` comes from wait(2), and `output` is what the
// process has printed.
sim::RunResult describe_crash(const CrashNote& note, int status, std::string_view output);
// True for a result of describe_crash().
bool is_crash(const sim::RunResult& result);
// Omits the stack trace from all later results of describe_crash() in this process.
void omit_stacks();

}  // namespace mneme::cmd
