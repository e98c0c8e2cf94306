// Identifies a program that was built with the library. A case repeats its run only with the same program.
#pragma once

#include <string>

namespace mneme::cmd {

// Set by the program `mneme` itself, because build_id() identifies it completely.
extern bool program_is_mneme;

// Returns build_id() and, for another program, its name, its version (sim::set_program_version) and a hash of its file:
//
//   764077c gcc-12 release; quorum 1.4.0 3fa9c1d2e4b5
std::string program_build();
// Turns a result of program_build() into words for a message: "at commit 764077c", or "in build quorum 1.4.0
// 3fa9c1d2e4b5".
std::string in_build(const std::string& build);

}  // namespace mneme::cmd
