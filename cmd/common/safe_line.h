// Escapes text from users and other programs, so that it cannot control a terminal or a CI system.
#pragma once

#include <string>
#include <string_view>

namespace mneme::cmd {

// Escapes one character of each command of a CI system: "::" at the beginning, and "##[", "##vso[" or "##teamcity[" at
// any place.
std::string without_ci_commands(std::string line);
// Returns text that users or other programs have written as one line that is safe to print.
std::string safe_line(std::string_view text);

}  // namespace mneme::cmd
