// Lists the processes of one run, and finds out whose failure each failing process passes on.
//
// A runner such as sh or make fails because a child has failed. Among its last failed children, the cause is the last
// one with the runner's own exit code. A child that was told to end, such as a server in the background, is the last
// choice.
//
// Any other program may expect its children to fail, as a death test does. So it passes on only the failure of the
// child that ended last, and only in two cases: the child is another program and has crashed; or the parent ends soon
// after the child, which is another program or had the same exit code.
#pragma once

#include <deque>
#include <set>

#include "sim/guest/kernel/kernel.h"
#include "sim/run/guest_inspector.h"

namespace mneme::sim::guest {

class ProcessLog {
 public:
  // `all` outlives this object.
  explicit ProcessLog(std::vector<GuestProcess>& all) : all_(all) { all_.clear(); }

  // Call before a thread runs. The result is valid until the next call.
  const GuestProcess& note_time_slice(Kernel& kernel, const Thread& thread);
  void note_exec(const Thread& thread);
  // The process is about to end with this status of waitpid(). Returns null if the process has never run.
  const GuestProcess* note_failure(const Process& process, int status);
  void note_end(const Process& process);
  void end_guest(Kernel& kernel);

  WorldTime now() const { return world_ ? world_->now() : 0; }
  // The cause of the last failure of the machine's command, and the last process that has crashed there.
  std::set<uint32_t> last_failures(uint32_t machine) const;
  // Returns last_failures() of all machines, and the processes that may still become the cause of a failure.
  std::set<uint32_t> suspects() const;

 private:
  struct FailedChild {
    uint32_t number = 0;
    int code = 0;              // The exit code that a shell would report.
    uint64_t time_slices = 0;  // The parent's count of time slices when the child ended.
    bool is_last = true;       // no other child has ended since
  };
  struct Living {
    uint32_t number = 0;
    bool has_new_program = true;
    std::deque<FailedChild> failed = {};  // The last few children that have failed.
  };
  struct OfMachine {
    bool has_command = false;  // True once the current guest's first process has been noted.
    uint32_t cause = 0;
    uint32_t crash = 0;
  };
  uint32_t cause_of(const Living& living, int code) const;

  std::vector<GuestProcess>& all_;
  const World* world_ = nullptr;
  std::map<pid_t, Living> living_;  // Keyed by Process::id.
  std::map<uint32_t, OfMachine> machines_;
};

}  // namespace mneme::sim::guest
