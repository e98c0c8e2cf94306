// What the simulator knows about the processes and threads of a guest.
#pragma once

#include <map>
#include <memory>

#include "sim/guest/machine/clocks.h"
#include "sim/guest/machine/console.h"
#include "sim/guest/machine/signal_state.h"
#include "sim/guest/machine/traps.h"

namespace mneme::sim::guest {

struct PosixTimer {
  PosixTimer(Clocks& clocks, ClockKind its_clock) : timer(clocks), clock(its_clock) {}

  GuestTimer timer;
  const ClockKind clock;
  uint64_t overruns = 0;      // expirations since the one whose signal is pending
  int reported_overruns = 0;  // The overrun count that came with the last signal taken.
};

// The user ids or group ids that a process in a container believes it has.
struct Identity {
  uint32_t real = 0;
  uint32_t effective = 0;
  uint32_t saved = 0;
};

// The root directory after chroot().
struct ChangedRoot {
  std::string path;  // from the root of the sandbox
  HostFd directory;
};

struct Process {
  Process(Clocks& clocks, pid_t its_id);

  const pid_t id;  // The id as the simulator sees it.
  const pid_t id_in_guest;
  const HostFd handle;                                         // a pidfd
  std::shared_ptr<Traps> traps = std::make_shared<Traps>(id);  // A child of vfork() shares its parent's traps.
  std::weak_ptr<Process> parent;
  bool is_child = false;  // False for the first process of a command.
  std::shared_ptr<Console> console;
  std::string sdk_line;                     // The unfinished line that the process has written to sdk.jsonl.
  std::shared_ptr<const ChangedRoot> root;  // Null if the root is that of the sandbox.
  Identity user;
  Identity group;
  std::string program;        // The program's name since the last exec.
  std::optional<int> status;  // The status of waitpid(), once the process has ended.
  int fatal_signal = 0;       // see Signals::before_delivery()
  bool holds_parent = false;  // True for a child of vfork() that has neither ended nor executed a program.
  bool is_stopped = false;    // True from SIGSTOP or a similar signal until SIGCONT.
  GuestTimer alarm;
  std::map<int, PosixTimer> timers;  // Keyed by timer id.
  int timers_made = 0;
  uint64_t time_slices = 0;     // How many time slices its threads have had. Each counts as a microsecond of CPU time.
  uint64_t signal_events = 0;   // Increases whenever a signal may have been sent to the process.
  uint32_t giving_way = 0;      // The number of its threads in Kernel::give_way().
  bool lacks_io_uring = false;  // True from the process's request for io_uring until it goes on without io_uring.
};

struct Thread {
  bool is_main() const { return tracee.id() == process->id; }

  Tracee tracee;
  std::shared_ptr<Process> process;
  pid_t id_in_guest;
  uint32_t number;                // in the order of creation, from 1
  fiber::Scope* scope = nullptr;  // cancelled if something else kills the thread
  uint32_t calls_in_a_row = 0;    // System calls since the thread last waited.
  // Consecutive pauses while another thread is stalled; see Kernel::pause_after_calls().
  uint32_t pauses_beside_stall = 0;
  uint32_t empty_polls = 0;  // Consecutive polls with a timeout of 0.
  bool has_written = false;  // True once the thread has written to a file, pipe or socket.
  bool gives_way = false;    // The thread gives way after its current call; see Kernel::give_way().
  bool is_waiting = false;
  bool is_asleep = false;  // The thread waits without a deadline, and nothing has woken it.
  bool is_stalled = false;
  bool has_stopped = false;  // The thread is at Stop::kStopped.
  bool is_at_trap = false;   // The thread is before an instruction whose breakpoint has been counted.
  int64_t ran_at = 0;        // The world's time at the end of the thread's last time slice.
  SignalState signals = {};
};

struct FutexWaiter {
  Thread& thread;
  uint64_t address;
  uint32_t expected;  // the value at the address when the wait began
  uint32_t bits;
  bool shared;  // Linux itself or another process may wake this waiter.
  bool woken = false;
};

// These take the id of a process or thread as the simulator sees it.
std::string status_of_task(pid_t id);  // the text of /proc/ID/status
std::string name_of_task(pid_t id);
pid_t id_in_guest_of(pid_t id);
bool runs_shell(pid_t id);

// Returns the rest of the line that begins with this name, or an empty string if there is none.
std::string field_of_status(const std::string& status, std::string_view name);

}  // namespace mneme::sim::guest
