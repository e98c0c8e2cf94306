// Runs programs written against Env as real processes, on TCP and files. Link with mneme::runtime, which has no
// simulator.
//
//   Result<void> serve(Env& env, const message::Cluster& cluster);
//   Result<int64_t> add(Env& env, const message::Cluster& cluster, std::string key, int64_t amount);
//
//   int main(int argc, char** argv) {
//     return runtime::main(argc, argv, {.name = "counter", .servers = 3, .serve = serve,
//                                       .commands = {{"add KEY AMOUNT", "Add to a counter", add}}});
//   }
//
//   $ counter serve --id 1 & counter serve --id 2 & counter serve --id 3 &
//   $ counter add visits 5
//
// The target defines MNEME_RUNTIME, so one source can choose this main() or sim::main(). docs/simulator/RUNTIME.md has
// the flags and exit codes.
#pragma once

#include <functional>
#include <string>
#include <variant>
#include <vector>

#include "cmd/runtime/command.h"
#include "core/env/env.h"
#include "core/message/cluster.h"

namespace mneme::runtime {

struct Options {
  // The root of env.disk. The folder is created if it is missing, and locked against other processes. If empty, the
  // root is the current directory, without a lock.
  std::string data = {};
  env::Level log = env::Level::kInfo;  // lines of this level and above go to stderr
  bool log_json = false;
  size_t stack_bytes = fiber::Scheduler::kDefaultStackBytes;  // The stack size of each spawned fiber.
  size_t threads = 0;  // Counts the reactor and the threads of env.workers. 0 means one per usable core.
};

// Runs `program` on this thread, and returns its result. Use this in a process that parses its own command line.
// SIGTERM and SIGINT cancel the program, which is not an error. A second signal ends the process at once. Other threads
// must block these two signals; threads that the program starts already do. Fails with kBusy if another process uses
// the data folder.
Result<void> run(const Options& options, const std::function<Result<void>(Env&)>& program);

// A flag of the program's own, for all its commands. The variable's value is the default.
struct Flag {
  std::string name;  // "--cache"
  std::string what;
  std::variant<bool*, int64_t*, std::string*> variable;
};

struct Program {
  std::string name;       // "counter": the data of server 1 is in counter-1, and COUNTER_ID sets --id
  std::string what = {};  // the first line of --help
  uint16_t servers = 1;   // How many servers --cluster must name. By default they are on 127.0.0.1, from port 7001 on.
  std::function<Result<void>(Env&, const message::Cluster&)> serve = {};  // the command `serve`
  std::vector<Command> commands = {};
  std::vector<Flag> flags = {};
  // Lets --cluster name any number of servers. A list that is too short then gives a false majority.
  bool any_size = false;
};

// Reads the command line, runs the server or another command, and returns the exit code.
int main(int argc, char** argv, const Program& program);

}  // namespace mneme::runtime
