// Lets a person look into the processes of stock programs: with gdb, through core files, or by a signal.
//
//   hooks.begins = [&](World&, const Inspector& inspector) { inspector.guests()->watch({.processes = &all}); };
//
// Call watch() first. All functions are called between two events, and only send_signal() changes the run.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "sim/world/world.h"

namespace mneme::sim {

struct GuestProcess {
  static constexpr WorldTime kAlive = INT64_MAX;
  bool is_alive_at(WorldTime at) const { return began <= at && at <= ended; }

  uint32_t number = 0;      // Counts from 1, in the order in which the processes of the run begin.
  uint32_t parent = 0;      // The parent's `number`, or 0 if the simulator has started the process.
  bool is_command = false;  // True for the machine's main command, false for a health check or the like.
  uint32_t machine = 0;
  std::string machine_name = {};
  int id = 0;             // The process id on its machine.
  uint32_t programs = 0;  // How many programs it has executed. The next three fields describe the last one.
  std::string program = {};
  std::string command_line = {};
  bool is_runner = false;  // a program such as sh, make or tee, which only runs or serves others
  WorldTime began = 0;
  WorldTime ended = kAlive;
  uint64_t time_slices = 0;  // How many time slices its threads have had.
  std::string failure = {};  // "exit code 1" or "SIGSEGV". Empty if it has not failed, or if its machine ended it.
  bool has_crashed = false;
  uint32_t cause = 0;  // After a failure: the `number` of the descendant whose failure it passes on, or else its own.
};

// Returns the process that a person most likely wants to see after a failure at time `at`. `all` is ordered by
// GuestProcess::number. Returns null if `is_wanted` accepts no process.
const GuestProcess* prime_suspect(std::span<const GuestProcess> all, WorldTime at,
                                  const std::function<bool(const GuestProcess&)>& is_wanted);
// Returns the process that does the work at time `at`, such as the server that a script has started. Only live
// processes count.
const GuestProcess* main_process(std::span<const GuestProcess> all, WorldTime at,
                                 const std::function<bool(const GuestProcess&)>& is_wanted);

struct GuestWatch {
  std::vector<GuestProcess>* processes;  // The inspector keeps this list up to date until the run ends.
  uint64_t max_core_bytes = 0;  // The limit on the memory in one core file. With 0, processes that fail leave none.
  std::function<void(uint32_t machine, std::string_view line)> on_output = {};
};

struct CoreExport {
  std::string folder;
  uint64_t max_bytes = UINT64_MAX;  // The limit for all files. Core files that do not fit are left out.
  bool links_host_files = false;  // Link to the programs and libraries that the host also has, instead of copying them.
};

struct GdbSession {
  uint32_t process = 0;   // see GuestProcess::number
  uint32_t programs = 0;  // Selects the program that the process runs when GuestProcess::programs has this value.
  bool begins_with_program = true;  // If false, the session begins with stop_in_gdb(), or when the process fails.
  std::string folder;               // A private folder, which receives the program and its libraries.
  // Starts gdb, which runs the commands `before`, connects, and runs `after`. Returns the connection.
  std::function<int(const std::string& before, const std::string& after)> connect;
  std::function<void(std::string_view notice)> say;
  std::function<void()> quit;  // does not return
};

class GuestInspector {
 public:
  virtual ~GuestInspector() = default;
  virtual void watch(GuestWatch watch) = 0;

  // Writes threads.txt and core files. The cores are those of the process that has made the machine's command fail, of
  // the last process that has crashed, and of all live ones. Returns the path of a file of gdb commands for each, the
  // prime_suspect() first. Fails with kIo if a file cannot be written.
  virtual Result<std::vector<std::string>> export_processes(uint32_t machine, const CoreExport& how) = 0;

  virtual void debug(GdbSession session) = 0;
  // Call at each event, so that Ctrl-C stops a run in which the process does nothing.
  virtual void poll_gdb() = 0;
  // Shows `why` to the user, and blocks until gdb resumes the run. If the program is not running, does nothing and
  // returns false.
  virtual bool stop_in_gdb(std::string_view why) = 0;

  // The process must be alive. The run does not end before `held_until`, so that the process can react.
  virtual void send_signal(uint32_t process, int signal, WorldTime held_until) = 0;
  virtual WorldTime held_until() const = 0;
};

}  // namespace mneme::sim
