// Races against the ways on which a node saves entries and round trips: reads outside the log, entries that several
// clients share, and pops that do not wait. Part of rivals.cc. All functions suspend.
#pragma once

#include "sim/store/clients/workloads/workload.h"

namespace mneme::sim {

// `reader` reads two keys in all forms while `writer` changes both, and right after that.
Result<void> race_of_reader(ClientStep& step, Caller& writer, Caller& reader);
// Both clients are connected to one node. The scripts of `greedy` exceed their budget, which must not affect the script
// of `modest`.
Result<void> race_for_entry(const ClientStep& step, Caller& greedy, Caller& modest);
// Without faults: no script sees an expired key, and no pop overtakes a waiter.
Result<void> check_shortcuts(ClientStep& step, Workload::Machines machines, Caller& first, Caller& second);

// Lets the leaders move to the node of one client. After that they must stay where they are.
Result<void> check_leaders_settle(const ClientStep& step, Caller& writer);

}  // namespace mneme::sim
