// The preparation: a run of its own, without clients and faults, that fills the disks with which all other runs begin.
//
// Each server runs Server::prepare. If there is a Scenario::setup_once, the servers go on to their programs, admin1
// runs these commands, and the servers are shut down. The preparation always has the same seed and options, so a run is
// the same whether it has made the disks itself or found them.
//
// For a Compose file, the preparation is the first start of its databases and similar services. They start, become
// healthy, and are stopped. Their disks are kept only if a start with them is much cheaper, as after PostgreSQL's
// initdb.
#pragma once

#include "sim/guest/launch/scenario.h"
#include "sim/guest/system/prepared_disks.h"
#include "sim/run/system.h"

namespace mneme::sim::guest {

bool needs_preparation(const Scenario& scenario);
// Returns the scenario for the preparation of a Compose file, in which the services that take no part have no command.
// Returns nullopt if no service takes part.
std::optional<Scenario> first_start_of(const Scenario& scenario);

// Decides from the numbers of system calls of a first start and of a start with its disks. Measured times would differ
// between runs.
bool pays_to_keep(uint64_t first_calls, uint64_t later_calls);

// A run that succeeds stores its disks. The arguments are those of make_guests().
std::unique_ptr<System> make_preparation(const Scenario& scenario, PreparedDisks& disks, std::optional<Error>& trouble,
                                         uint64_t& start_calls);

}  // namespace mneme::sim::guest
