// Lets a person look into the processes of stock programs: with gdb, through core files, or by a signal.
//
//   hooks.begins = [&](World&, const Inspector& inspector) { inspector.guests()->watch({.processes = &all}); };
//
// watch() comes first. All functions are called between two events, and only send_signal() changes the run.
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

  uint32_t number = 0;      // from 1, in the order in which the processes of the run begin
  uint32_t parent = 0;      // such a number; 0: the simulator has started it
  bool is_command = false;  // it is the command of its machine, and no health check or the like
  uint32_t machine = 0;
  std::string machine_name = {};
  int id = 0;             // on its machine
  uint32_t programs = 0;  // that it has executed; the next three are about the last one
  std::string program = {};
  std::string command_line = {};
  bool is_runner = false;  // a program such as sh, make or tee, which only runs or serves others
  WorldTime began = 0;
  WorldTime ended = kAlive;
  uint64_t turns = 0;        // times that one of its threads has run
  std::string failure = {};  // "exit code 1" or "SIGSEGV"; empty: none, or its machine has ended it
  bool has_crashed = false;
  uint32_t cause = 0;  // of a failure: the descendant whose failure it passes on, or else the process itself
};

// The process that a person most likely wants to see after a failure at this time. `all`: by their numbers.
// `is_wanted` limits the choice. Null: none is wanted.
const GuestProcess* prime_suspect(std::span<const GuestProcess> all, WorldTime at,
                                  const std::function<bool(const GuestProcess&)>& is_wanted);
// Of those that are alive at this time: the one that does the work, such as the server behind a script.
const GuestProcess* main_process(std::span<const GuestProcess> all, WorldTime at,
                                 const std::function<bool(const GuestProcess&)>& is_wanted);

struct GuestWatch {
  std::vector<GuestProcess>* processes;  // is kept up to date until the run ends
  uint64_t max_core_bytes = 0;          // of the memory in one core file; 0: processes that fail leave none
  std::function<void(uint32_t machine, std::string_view line)> on_output = {};
};

struct CoreExport {
  std::string folder;
  uint64_t max_bytes = UINT64_MAX;  // in all; the core files that do not fit are left out
  bool links_host_files = false;     // instead of copying those programs and libraries that the host has, too
};

struct GdbSession {
  uint32_t process = 0;             // see GuestProcess::number
  uint32_t programs = 0;            // the session is about the program that the process has after so many
  bool begins_with_program = true;  // false: with stop_in_gdb(), or when the process fails
  std::string folder;               // private; receives the program and its libraries
  // Starts gdb with these commands, between which gdb connects. Returns the connection.
  std::function<int(const std::string& before, const std::string& after)> connect;
  std::function<void(std::string_view sentence)> say;
  std::function<void()> quit;  // does not return
};

class GuestInspector {
 public:
  virtual ~GuestInspector() = default;
  virtual void watch(GuestWatch watch) = 0;

  // Writes threads.txt and core files: of the process that has made the machine's command fail, of the last one that
  // has crashed, and of those that are alive. Returns the path of a file of gdb commands for each, that of the prime
  // suspect first. kIo: a file cannot be written.
  virtual Result<std::vector<std::string>> export_processes(uint32_t machine, const CoreExport& how) = 0;

  virtual void debug(GdbSession session) = 0;
  // Call at each event, so that Ctrl-C stops a run in which the process does nothing.
  virtual void poll_gdb() = 0;
  // Says the sentence and blocks until gdb resumes the run. False: the program does not run, so nothing is done.
  virtual bool stop_in_gdb(std::string_view why) = 0;

  // The process is alive. The run does not end before `held_until`, so that the process can answer.
  virtual void send_signal(uint32_t process, int signal, WorldTime held_until) = 0;
  virtual WorldTime held_until() const = 0;
};

}  // namespace mneme::sim
