// The system of `mneme test`: one machine, which runs one command to its end. The exit code is the verdict.
#pragma once

#include <chrono>

#include "sim/run/run.h"

namespace mneme::sim::guest {

inline constexpr std::string_view kTestSystemName = "test";

struct Test {
  std::vector<std::string> arguments;    // the program comes first
  std::vector<std::string> environment;  // "NAME=value"
  std::string folder;                    // absolute
  std::chrono::sys_days date;            // no file of the user is newer than this day
  std::vector<std::string> hidden = {};  // files and folders that the simulator writes; relative to `folder`
};

SystemKind system_of(Test test);
// Fixes all options except those that differ between the runs of a test on a busy machine.
Options default_options_of_test(const SystemKind& system);

}  // namespace mneme::sim::guest
