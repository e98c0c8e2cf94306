// One run of a scenario. admin1 leads through these steps, each of which has a time limit:
//
//   setup     the servers start, the setup commands succeed, and so does a first operation of a client
//   faults    for `duration`, or until a long outage is over
//   healed    the servers are back and stay up, and the clients succeed again; then the clients stop
//   checks    after `settle`: the command `wait_for` succeeds in time, and `after_healing` at its only attempt;
//             c1 reads back what was acknowledged, and each server answers
//
// A test template (system/test_template.h) runs beside these steps. At the end, the clients' history is judged.
#pragma once

#include "sim/guest/launch/scenario.h"
#include "sim/guest/system/prepared_disks.h"
#include "sim/run/system.h"

namespace mneme::sim::guest {

// The arguments outlive the result; for `trouble`, see Launcher. `start_calls` receives the number of system calls
// until the servers had started.
std::unique_ptr<System> make_guests(const Scenario& scenario, const PreparedDisks& disks, std::optional<Error>& trouble,
                                    uint64_t& start_calls);

}  // namespace mneme::sim::guest
