// Finds the tests that a scenario's programs bring with them (docs/simulator/ANTITHESIS.md).
#pragma once

#include "sim/guest/scenario.h"

namespace mneme::cmd {

// The commands in this folder of the machine, and in the folders of templates below it. kInvalid: one cannot be
// executed.
Result<std::vector<sim::guest::TestCommand>> find_test_commands(const sim::guest::Command& command,
                                                                const std::string& folder);

// Keeps faults from ending the machines with test commands, unless all have some. These machines come last.
void spare_test_machines(sim::guest::Scenario& scenario);

// True if a Compose file has test commands, or if the servers' commands, or files that these name, mention that
// message.
bool may_send_setup_complete(const sim::guest::Scenario& scenario);

// True for c1, c2... and admin1.
bool is_name_of_own_machine(std::string_view name);

}  // namespace mneme::cmd
