// Identifies the build of the library.
#pragma once

#include <string>

namespace mneme::cmd {

// Returns the git revision, the compiler, and "release" or "debug".
std::string build_id();

}  // namespace mneme::cmd
