// Runs another program, without a shell.
#pragma once

#include <optional>
#include <string>
#include <vector>

namespace mneme::cmd {

// Runs `arguments`, whose first is found through PATH, to its end, and returns its stdout. Discards its stderr.
// `variables`: "NAME=value" each, added to the environment or replacing what it has. Nothing: the program cannot be
// started, or does not exit with 0.
std::optional<std::string> output_of(std::vector<std::string> arguments, std::vector<std::string> variables = {});

}  // namespace mneme::cmd
