// The state that the system calls of one guest share: its threads, timers, console, sockets and files. See guest.h.
#pragma once

#include <list>
#include <map>

#include "sim/guest/files/mirror.h"
#include "sim/guest/guest.h"
#include "sim/guest/network/sockets.h"
#include "sim/guest/vdso.h"

namespace mneme::sim::guest {

// Behind alarm(), setitimer() and timerfd_settime().
struct GuestTimer : fiber::Timer {
  explicit GuestTimer(env::Clock& its_clock);

  env::Clock& clock;
  Duration interval{};  // 0: expires once
  std::function<void()> expired;
};

struct TimerFd {
  explicit TimerFd(env::Clock& clock) : timer(clock) {}
  GuestTimer timer;
  HostFd counter;     // an eventfd, which the guest takes for the timerfd
  bool wall = false;  // absolute times are those of the wall clock
};

// Linux tells only a process itself whether its signalfd is readable. So the guest gets an eventfd, which
// Kernel::signal_sent() keeps readable while one of the signals is pending.
struct SignalFd {
  HostFd counter;
  uint64_t mask = 0;
};

struct Process {
  Process(env::Clock& clock, pid_t its_id);

  const pid_t id;       // as the simulator sees it
  const HostFd handle;  // a pidfd
  GuestTimer alarm;
  bool holds_parent = false;          // made by vfork(), and has neither ended nor executed a program
  std::map<int, SignalFd> signalfds;  // by the descriptor that the process got
  uint64_t calls = 0;                 // each counts as a microsecond of CPU time
  std::string lacks_io_uring;         // the name of the program, from its request for io_uring until it goes on without
  uint64_t clocks_address = 0;        // of its VdsoClocks; 0: none
  VdsoClocks clocks;                  // as last written to that address
};

// Sets of signals; bit n - 1 is signal n.
struct Signals {
  uint64_t pending = 0;
  uint64_t blocked = 0;
  uint64_t ignored = 0;
};

struct Thread {
  Tracee tracee;
  std::shared_ptr<Process> process;
  uint32_t number;                // in the order of creation, from 1
  fiber::Scope* scope = nullptr;  // cancelled if something else kills the thread
  uint32_t calls_in_a_row = 0;    // without waiting
  Signals signals = {};           // see Kernel::signals_of()
  uint64_t signals_read = 0;      // Kernel::signal_events_ at that time
};

struct FutexWaiter {
  Thread& thread;
  uint64_t address;
  uint32_t expected;  // the value at the address when the wait began
  uint32_t bits;
  bool woken = false;
};

class Kernel {
 public:
  Kernel(Env& its_env, Machine& its_machine, Tracer& tracer, std::unique_ptr<Sandbox> sandbox,
         std::function<void(std::string_view)> on_line);
  ~Kernel();
  // Implements run_guest().
  Result<Exit> run(const std::function<void()>& wait_for_stop);

  // For fibers that end with the guest.
  fiber::Scope& scope() { return *scope_; }
  const HostFd& root() const { return sandbox_->root(); }
  // Ends the guest with kUnsupported: "PROGRAM on MACHINE " + `what`.
  void give_up(const Thread& thread, std::string_view what);
  size_t threads_of(const Process& process) const;
  Duration wall_time() const;  // since the Unix epoch
  std::string random_bytes(size_t count);
  void print(bool is_error, std::string_view bytes);

  // Call after anything that may have sent or taken a signal, or killed a thread.
  void signal_sent();
  // Cheap as long as no signal is pending.
  const Signals& signals_of(Thread& thread);
  // Increases whenever a thread ends or a signal is sent.
  uint64_t signal_events() const { return signal_events_; }
  // Wakes those waiters whose value has changed. Where Linux wakes a futex that the simulator cannot name, such as at
  // the end of a thread, this wakes at least the same waiters, and programs must expect to be woken in vain.
  void wake_changed_futexes();

  Env& env;
  Machine& machine;
  Readiness readiness;
  Mirror mirror;
  std::optional<Sockets> sockets;           // from run() on
  std::vector<FutexWaiter*> futexes;        // oldest first
  std::map<std::string, TimerFd> timerfds;  // by the id of the eventfd; never iterated
  std::vector<dev_t> own_devices;           // of the file systems that the sandbox has made; /proc comes first
  bool wanted_io_uring = false;
  std::function<void(std::string_view)> on_output;  // Command::on_output

 private:
  Thread& add_thread(pid_t id, std::shared_ptr<Process> process);
  std::shared_ptr<Process> add_child(Thread& parent);
  void begin_program(Thread& thread);
  void update_clocks(Thread& thread);
  void serve(Thread& thread);
  void answer_call(Thread& thread);
  void ended(Thread& thread);
  Result<Exit> exit_of(int status) const;

  Tracer& tracer_;
  std::unique_ptr<Sandbox> sandbox_;
  const std::function<void(std::string_view)> on_line_;
  fiber::Scope* scope_ = nullptr;
  std::list<Thread> threads_;  // oldest first; each fiber removes its own
  uint32_t threads_made_ = 0;
  std::optional<int> status_;  // of the command, when it has ended
  uint64_t signal_events_ = 0;
  std::string unfinished_[2];  // the last line of standard output and of standard error, until its end is printed
  std::string last_line_;
};

}  // namespace mneme::sim::guest
