// Error texts for Redis commands that Mneme deliberately lacks. Each names the alternative.
//
// These commands are not in the command table, so COMMAND does not list them, and clients that look there first do not
// send them.
#pragma once

#include <string_view>

namespace mneme::kv {

// The error text for a command name in any case, such as "wait" or "cluster|meet"; empty for all other commands.
[[nodiscard]] std::string_view refusal_of(std::string_view name);

}  // namespace mneme::kv
