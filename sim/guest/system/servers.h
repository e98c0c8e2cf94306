// Runs the servers of a scenario, and judges whether they start and stay up.
//
// Ends. A program that ends by itself is a failure, unless a fault explains the end: a fault of any machine lasts or
// was over less than `recovery` ago, the disk has returned an error to this process, or the disk is damaged for good.
// Then the program is started again, as by systemd. The same holds for a child process that crashes.
//
// Starts. A server must listen for TCP connections before the faults and after them if Server::listens says so. If that
// field is unset, the server must listen if one of its group does so at the end of the setup. It must also print
// Server::ready, and pass its health check. If nothing shows that it has recovered from a restart, the run goes on
// until it is back at its routine (routine.h).
#pragma once

#include "sim/guest/launch/launcher.h"
#include "sim/guest/system/prepared_disks.h"
#include "sim/guest/system/routine.h"

namespace mneme::sim::guest {

class Servers {
 public:
  // Declares the machines. `disks` is their content at their first start, or null if this run is the preparation
  // (preparation.h). All arguments outlive this object.
  Servers(const Scenario& scenario, Launcher& launcher, const PreparedDisks* disks);

  // The other functions are for admin1. Those with an Env suspend. A Verdict that they return is a violation.

  // Gives the servers a few seconds to listen, and runs the programs in order.
  std::optional<Verdict> set_up(Env& env, const std::vector<Program>& programs);
  std::optional<Verdict> wait_for_preparation(Env& env);
  std::optional<Verdict> wait_for_start(Env& env);
  // Does what the option `first_start` says with the files that the servers have written so far.
  void end_first_start() const;
  void end_setup() { is_set_up_ = true; }
  // Waits after the healing until all servers are back, and a crash loop would have shown.
  std::optional<Verdict> wait_for_recovery(Env& env);
  // Call after all other checks. Waits for the servers whose recovery no check has shown. The result may be
  // inconclusive.
  std::optional<Verdict> wait_for_routines(Env& env);
  // Call last: ends the machines that faults spare.
  void release() { is_released_ = true; }
  // Sends SIGTERM to the servers, and gives them some seconds to end.
  void shut_down(Env& env);
  // The violation to report if no server listens at all, and clients have failed for that reason.
  std::optional<Verdict> none_started() const;
  // The output of the first few servers, for Verdict::details.
  std::string last_lines() const;
  // The same with their threads, for the servers without tests.
  std::string threads() const;
  // True if a service has ended with exit code 0 after the setup, as a test in a container of its own does.
  bool has_completed_after_setup() const { return has_completed_after_setup_; }

  std::vector<const DiskTree*> disks() const;

 private:
  struct Process {
    bool is_up() const { return has_started && errands_done == server->after_first_start.size(); }

    const Server* server = nullptr;
    Machine* machine = nullptr;  // null before the first start
    bool must_listen = false;
    bool is_prepared = false;
    bool is_shut_down = false;
    bool has_started = false;
    bool is_completed = false;
    size_t errands_done = 0;      // How many of Server::after_first_start are done.
    bool has_said_ready = false;  // This field and the next two describe the machine's newest process.
    WorldTime started_at = 0;
    uint64_t disk_errors = 0;  // The disk's count of errors before that process started.
    Routine routine = {};
    std::optional<WorldTime> failed_uptime = {};  // the longest life of a process that has failed during the setup
  };

  Result<void> serve(Env& env, Process& process);
  void serve_spared(Env& env, Process& process);
  void wait_for_dependencies(Env& env, const Server& server);
  void install_disks() const;
  void run_first_errands(Process& process, const RunErrand& run);
  Hooks hooks_of(Env& env, Process& process);
  Exit run_commands(Env& env, Process& process, bool is_new_disk);
  bool fault_explains(const Process& process, std::string_view what);
  std::string lack_of_excuse(const Process& process, std::string_view key) const;
  Result<void> judge_end(Process& process, const Exit& exit);
  static bool listens(const Process& process);
  bool is_damaged(const Process& process) const;
  // Suspends until the health check passes. Returns false if it has not passed within `limit`.
  bool becomes_healthy(Env& env, const Process& process, WorldTime limit);
  std::optional<Verdict> wait_for_health(Env& env, WorldTime limit);
  std::optional<Verdict> wait_for_steadiness(Env& env, WorldTime limit);
  // Waits until `holds` is true for all servers, and returns null. After `limit`, returns a server for which it is
  // false.
  const Process* wait_for_all(Env& env, WorldTime limit, const std::function<bool(const Process&)>& holds);
  Verdict not_started(const Process& process, std::string_view what) const;

  const Scenario& scenario_;
  Launcher& launcher_;
  const PreparedDisks* const disks_;
  const bool only_prepare_;                  // the preparation needs no running server
  std::vector<Process> processes_;           // Indexed by machine number minus 1.
  std::optional<WorldTime> excused_uptime_;  // the longest life of a process whose end a fault has explained
  bool is_set_up_ = false;
  bool has_completed_after_setup_ = false;
  bool shutting_down_ = false;
  bool is_in_overtime_ = false;  // only wait_for_routines() keeps the run going
  bool is_released_ = false;
};

}  // namespace mneme::sim::guest
