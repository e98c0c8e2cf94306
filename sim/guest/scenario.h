// A system under test made of stock programs (guest.h), as a scenario file describes it (docs/reference/SCENARIOS.md).
//
// The machines of a run, in this order: the servers, the clients c1, c2..., and admin1, which leads through the run
// (system/guests.h).
#pragma once

#include <map>
#include <string>
#include <vector>

#include "sim/check/models/built_in.h"
#include "sim/guest/clients/http.h"
#include "sim/guest/sandbox.h"
#include "sim/run/run.h"

namespace mneme::sim::guest {

inline constexpr std::string_view kSystemName = "guest";
inline constexpr std::string_view kDefaultPath = "/run/bin:/usr/bin:/usr/sbin:/bin:/sbin:/usr/local/bin";

// What one machine runs.
struct Program {
  Command command;
  std::map<std::string, std::string> files;  // by name: written durably to /data at each start, unless they are there
};

// When a program that has ended by itself is started again. Otherwise its end is a failure.
enum class Restart : uint8_t { kAfterFaults, kAlways, kNever };

struct Server {
  std::string group;  // its machines follow each other, and have the names group + number, from 1
  Program program;
  std::optional<Command> prepare = {};  // fills an empty disk
  Restart restart = Restart::kAfterFaults;
  std::optional<bool> listens = {};  // whether the server has started only when it listens; nothing: see Servers
};

struct ClientGroup {
  uint32_t count = 0;
  std::vector<Program> programs;     // each prints its history (clients/history.h); empty: the clients are built in
  std::optional<Command> read_back;  // for c1, after the programs
  std::vector<env::Address> nodes;   // of the built-in clients
  std::optional<HttpApi> http;       // nothing: the built-in clients speak RESP
};

struct Scenario {
  std::string what;
  std::map<std::string, std::string> needs;  // by package: a program or a pattern of paths that shows its presence
  std::vector<Server> servers;
  std::vector<Program> setup_once;  // see system/preparation.h
  std::vector<Program> setup;
  ClientGroup clients;
  bool loses_power = true;    // false: other faults, such as kills, do not cut the power either
  bool damages_disk = false;  // faults such as bit rot may strike, all on the same server
  check::BuiltInModel model;  // without a name: "queue" if the clients enqueue, and otherwise registers
  bool linearizable = false;  // these two are about registers
  bool acknowledged_writes_survive = false;
  std::optional<Program> after_healing;
};

// The result of a run in which run_guest() has returned this error.
Result<RunResult> result_after(const Error& trouble);

// A run of the result returns kUnsupported if a package is missing, or a program cannot be simulated.
SystemKind system_of(Scenario scenario);

}  // namespace mneme::sim::guest
