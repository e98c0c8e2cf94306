// Finds the tests that a scenario's programs bring with them (docs/simulator/ANTITHESIS.md).
#pragma once

#include "sim/guest/launch/scenario.h"

namespace mneme::cmd {

// Returns the test commands in this folder of the machine, and in the template folders below it. Fails with kInvalid if
// one is not executable.
Result<std::vector<sim::guest::TestCommand>> find_test_commands(const sim::guest::Command& command,
                                                                const std::string& folder);

// Keeps faults from ending the machines that have test commands, unless all machines have some. Such machines must come
// last in `scenario.servers`.
void spare_test_machines(sim::guest::Scenario& scenario);

// True if a Compose file has test commands, or if the servers' commands, or files that they name, mention the SDK's
// message setup_complete.
bool may_send_setup_complete(const sim::guest::Scenario& scenario);

// True for c1, c2... and admin1.
bool is_name_of_own_machine(std::string_view name);

}  // namespace mneme::cmd
