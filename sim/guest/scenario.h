// A system under test that consists of stock programs (guest.h), as a scenario file describes it (docs/ANY-PROGRAM.md).
//
// The machines of a run, in this order: the servers, the clients c1, c2..., and admin1. When the servers listen, admin1
// runs the setup commands; then the clients begin. After the faults, admin1 checks the properties.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/guest/sandbox.h"
#include "sim/run/run.h"

namespace mneme::sim::guest {

inline constexpr std::string_view kSystemName = "guest";

// What one machine runs.
struct Program {
  Command command;
  std::map<std::string, std::string> files;  // by name: written durably to /data at each start, unless they are there
};

// Machines with the names prefix + number, from 1.
struct ServerGroup {
  std::string prefix;
  std::vector<Program> programs;
  bool restarts = true;  // after the program has ended by itself; otherwise that is a failure
};

struct Scenario {
  std::string what;
  std::vector<ServerGroup> servers;
  std::vector<Command> setup;
  std::vector<Program> client_programs;  // each prints its history (printed_history.h)
  uint32_t resp_clients = 0;             // instead of these (resp_clients.h)
  std::vector<env::Address> resp_nodes;
  bool loses_power = true;    // false: other faults, such as kills, do not cut the power either
  bool damages_disk = false;  // faults such as bit rot may strike, all on the same server
  bool linearizable = false;
  bool acknowledged_writes_survive = false;
  std::optional<Command> after_healing;
};

// The result of a run in which run_guest() has returned this error.
Result<RunResult> result_after(const Error& trouble);

// A run of the result returns kUnsupported if a program cannot be simulated.
SystemKind system_of(Scenario scenario);

}  // namespace mneme::sim::guest
