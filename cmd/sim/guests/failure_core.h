// The core files of a failed test. The run is repeated to write them, so other runs are not slowed down.
//
// A core file holds the environment, and a CI job's environment has secrets. No filter could find all their copies in a
// process's memory. So the files go to a folder that only the user can read, $XDG_STATE_HOME/mneme/cores. The folder of
// the case is often uploaded, so it gets only a file of gdb commands that names the core files. A link would not do,
// because an upload would follow it. The private folder keeps the files of the last 10 failures, and at most 1 GiB.
#pragma once

#include <filesystem>
#include <string>

#include "sim/run/run.h"

namespace mneme::cmd {

// $XDG_STATE_HOME/mneme, which need not exist.
std::filesystem::path state_folder();

struct FailureCore {
  std::string commands;  // the path of the file for `gdb -x`
  std::string place;     // The path of the core file, and how many core files of other processes are beside it.
};

// `failure` is the result of the recipe's run. An error's message says why there is no core file.
Result<FailureCore> write_failure_core(const sim::Recipe& recipe, const sim::RunResult& failure,
                                       const std::string& case_path);

}  // namespace mneme::cmd
