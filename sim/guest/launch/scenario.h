// A system under test made of stock programs (guest.h), as a scenario file describes it (docs/reference/SCENARIOS.md).
//
// The machines of a run, in this order: the servers, the clients c1, c2..., and admin1, which leads through the run
// (system/guests.h).
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "sim/check/models/built_in.h"
#include "sim/guest/protocols/http.h"
#include "sim/guest/sandbox/sandbox.h"
#include "sim/run/run.h"
#include "sim/world/ip.h"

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

// The option `first_start`: what becomes of the files that the servers write before the faults.
enum class FirstStart : uint8_t {
  kExposed,  // a power loss can take them
  kSettled,  // they are durable when the faults begin
  kOnce,     // the same, and a costly first start is part of the preparation (system/preparation.h)
};

struct HealthCheck {
  std::vector<std::string> arguments;
  WorldTime timeout = 30'000 * kMillisecond;
  WorldTime start_period = 0;  // is added to each time limit for the check
};

// What a machine waits for before its first start.
struct Dependency {
  enum class Until : uint8_t { kStarted, kHealthy, kCompleted };
  uint32_t machine = 0;
  Until until = Until::kStarted;
};

// A program of a test template (system/test_template.h).
struct TestCommand {
  std::string test;  // the name of the template
  std::string name;  // begins with one of kTestPrefixes
  std::string path;  // on its machine
};
inline constexpr std::string_view kTestPrefixes[] = {
    "first_", "parallel_driver_", "serial_driver_", "singleton_driver_", "anytime_", "eventually_", "finally_"};

struct Server {
  std::string name;
  std::string group;  // of the machines that run alike
  Program program;
  std::optional<Command> prepare = {};  // fills an empty disk
  Restart restart = Restart::kAfterFaults;
  std::optional<bool> listens = {};  // whether the server has started only when it listens; nothing: see Servers
  std::string ready = {};            // if not empty: it has started only when it has printed this
  std::optional<HealthCheck> health = {};
  std::vector<Dependency> dependencies = {};
  bool may_complete = false;  // it may end for good with exit code 0, unless it must listen
  bool may_crash = false;     // its child processes may die of signals such as SIGSEGV
  std::vector<TestCommand> tests = {};
  bool is_spared = false;          // faults treat it as a client, and do not end it; such machines come last
  bool restarts_in_setup = false;  // it may fail before the faults, as long as it stays up in the end
  std::vector<Errand> after_first_start = {};  // must succeed before those that depend on it start
};

struct ClientGroup {
  uint32_t count = 0;
  std::vector<Program> programs;     // each prints its history (clients/history.h); empty: the clients are built in
  std::optional<Command> read_back;  // for c1, after the programs
  std::vector<env::Address> nodes;   // of the built-in clients
  std::vector<uint32_t> asked;       // machines among these, each of which must answer after the faults
  std::optional<Command> ask;        // of programs: reads keys from the node whose name is added to the line
  std::optional<HttpApi> http;       // nothing: the built-in clients speak RESP
};

struct Scenario {
  std::string what;
  std::map<std::string, std::string> needs;  // by package: a program or a pattern of paths that shows its presence
  std::vector<Server> servers;
  ip::Layout layout;
  std::multimap<uint32_t, std::string> aliases;  // Command::aliases of the clients and admin1
  std::vector<Program> setup_once;               // see system/preparation.h
  std::vector<Program> setup;
  ClientGroup clients;
  bool loses_power = true;    // false: other faults, such as kills, do not cut the power either
  bool damages_disk = false;  // faults such as bit rot may strike, all on the same server
  uint64_t targets = 0;       // as FaultTargets::named
  check::BuiltInModel model;  // without a name: "queue" if the clients enqueue, and otherwise registers
  bool linearizable = false;  // these two are about registers
  bool acknowledged_writes_survive = false;
  std::optional<Program> wait_for;       // after the healing; is repeated until it succeeds
  std::optional<Program> after_healing;  // runs once
  bool awaits_setup_complete = false;    // faults begin only when a program has said that
  bool ignores_setup_complete = false;   // the user has said so
  bool is_compose_file = false;          // for advice in reports
  std::string kept_disks;         // begins the paths of files that keep the first start's disks; empty: there are none
  std::set<std::string> remarks;  // for the report of each run
};

}  // namespace mneme::sim::guest
