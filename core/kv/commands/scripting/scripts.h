// What EVAL and FCALL have in common.
#pragma once

#include <string>
#include <string_view>

#include "core/kv/executor/running_unit.h"
#include "core/script/interpreter.h"

namespace mneme::kv {

// Fills in the keys and the arguments. Returns false and appends an error reply if the number of keys is wrong.
bool parse_invocation(Args args, script::Invocation& invocation, std::string& out);
// Charges the interpreter's last compilation to the meter. May suspend.
void pay_for_compilation(std::string_view sha, bool has_succeeded, RunningUnit& unit);
void run_script(script::Invocation& invocation, script::Traits traits, bool read_only, RunningUnit& unit,
                std::string& out);
// Call before a script or library is compiled, or found in the cache.
void borrow_for_compilation(std::string_view source, RunningUnit& unit);

}  // namespace mneme::kv
