// The state that the system calls of one guest share: its threads, timers, sockets and files. See guest.h.
#pragma once

#include <list>
#include <map>

#include "sim/guest/files/mirror.h"
#include "sim/guest/kernel/guest.h"
#include "sim/guest/kernel/signals.h"
#include "sim/guest/kernel/terminals.h"
#include "sim/guest/machine/process.h"
#include "sim/guest/network/sockets.h"
#include "sim/guest/schedule/staller.h"

namespace mneme::sim::guest {

class Kernel {
 public:
  Kernel(Env& its_env, Machine& its_machine, Tracer& tracer, const Command& its_command,
         std::unique_ptr<Sandbox> sandbox, std::function<void(std::string_view)> on_line);
  ~Kernel();
  // Implements run_guest().
  Result<Exit> run(const std::function<void()>& wait_for_stop);

  // For fibers that end with the guest.
  fiber::Scope& scope() { return *scope_; }
  const HostFd& root() const { return sandbox_->root(); }
  // Ends the guest with kUnsupported: "PROGRAM on MACHINE " + `what`.
  void give_up(const Thread& thread, std::string_view what);
  size_t threads_of(const Process& process) const;
  std::list<Thread>& threads() { return threads_; }
  // Null: there is no such thread, or it has ended.
  Thread* find_thread(pid_t id);
  Thread* find_thread_in_guest(pid_t id_in_guest);
  // True if all threads wait without a deadline, and no timer runs. Only the network can end that.
  bool is_deadlocked();
  uint64_t time_slices() const { return time_slices_; }
  Duration wall_time() { return clocks.now(ClockKind::kWall); }  // since the Unix epoch
  std::string random_bytes(size_t count);

  // Answers execve() of a thread other than the main one. Linux gives the new program the id of the main thread.
  int64_t replace_main_thread(Thread& thread);

  // Call after anything that may have sent a signal, or killed a thread. `receiver`: null if it may be any process.
  void signal_sent(Process* receiver = nullptr);
  // Wakes those waiters whose value has changed. Where Linux wakes a futex that the simulator cannot name, such as at
  // the end of a thread, this wakes at least the same waiters, and programs must expect to be woken in vain.
  void wake_changed_futexes();

  Env& env;
  Machine& machine;
  const Command& command;
  Readiness readiness;
  Clocks clocks;
  Signals signals{*this};
  Terminals terminals{*this};
  EventFiles<TimerFd> timerfds;
  Mirror mirror;
  Staller staller;
  std::optional<Sockets> sockets;     // from run() on
  std::vector<FutexWaiter*> futexes;  // oldest first
  std::vector<dev_t> own_devices;     // of the file systems that the sandbox has made; /proc comes first
  bool wanted_io_uring = false;
  bool has_coverage_calls = false;

 private:
  Thread& add_thread(pid_t id, std::shared_ptr<Process> process, const Thread* parent,
                     std::optional<Tracee> tracee = {});
  std::shared_ptr<Process> add_command(pid_t id, const Errand& errand, Console::OnLine on_line);
  std::optional<Exit> run_errand(const Errand& errand, const std::function<bool()>& must_stop);
  std::shared_ptr<Process> add_child(Thread& parent);
  void begin_program(Thread& thread);
  void set_yield_points(const Thread& thread);
  Stop run_to_stop(Thread& thread);
  Stop pass_traps(Thread& thread, Stop stop);
  void end_time_slice(Thread& thread);
  void wait_while_spinning(Thread& thread, Duration pause);
  void give_way(Thread& thread);
  void terminate(const std::shared_ptr<Process>& process);
  void end_other_processes();
  Duration pause_after_calls(Thread& thread);
  void serve(Thread& thread);
  void answer_call(Thread& thread);
  void ended(Thread& thread);
  Result<Exit> exit_of(const Process& process) const;

  Tracer& tracer_;
  std::unique_ptr<Sandbox> sandbox_;
  const std::function<void(std::string_view)> on_line_;
  fiber::Scope* scope_ = nullptr;
  std::list<Thread> threads_;  // oldest first; each fiber removes its own
  uint32_t threads_made_ = 0;
  uint64_t time_slices_ = 0;                          // times that a thread has run
  std::vector<std::shared_ptr<Process>> terminated_;  // have got SIGTERM for a shutdown
};

}  // namespace mneme::sim::guest
