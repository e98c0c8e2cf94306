// mneme test: runs an ordinary test command for many seeds, and reads the table [test] of its cases.
//
//   [test]
//   command = ["pytest", "tests/test_pool.py"]
//   folder = "/srv/pool"
//   date = 2027-01-05
//   variables = ["HOME", "PATH"]
//   values = "5f0c1d9a33e2b871"
//
// Cases get shared, and the environment of a CI job has secrets. So a case has only the names of the variables. Their
// values stay for 30 days in a file that only the user can read, $XDG_STATE_HOME/mneme/environments/5f0c1d9a33e2b871.
// If that file is missing, the variables take their values from the current environment.
#pragma once

#include "cmd/common/command_line.h"
#include "cmd/sim/harness.h"

namespace mneme::cmd {

// The harness outlives parsing and running.
void add_test(CLI::App& app, Run& run, const Harness& harness);

// Implements Harness::load_test.
Result<sim::Recipe> load_test_command(std::string_view toml);

}  // namespace mneme::cmd
