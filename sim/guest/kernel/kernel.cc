#include "sim/guest/kernel/kernel.h"

#include <fmt/format.h>
#include <sched.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>

#include "sim/guest/host/random_instructions.h"
#include "sim/guest/host/spin.h"
#include "sim/guest/kernel/call.h"
#include "sim/guest/kernel/sdk_calls.h"
#include "sim/guest/kernel/system_files.h"
#include "sim/guest/leniency.h"
#include "sim/guest/observer.h"
#include "sim/guest/sandbox/root.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMostThreads = 2000;
// Computing takes no virtual time. But a thread that polls without ever waiting must let time pass.
constexpr uint32_t kMostCallsInARow = 100;
constexpr Duration kTimeOfThese = 200us;
constexpr Duration kTimeOfALap = 200us;  // through one of Command::yield_points

// True for calls that write anything but the 8 bytes with which threads wake each other through an eventfd.
bool is_output(const Call& call) {
  constexpr long kCalls[] = {SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_sendto, SYS_sendmsg};
  return call[2] != sizeof(eventfd_t) && std::ranges::count(kCalls, call.number) > 0;
}

bool has_crashed(const std::shared_ptr<Process>& process) {
  return process->status && WIFSIGNALED(*process->status) && is_crash_signal(WTERMSIG(*process->status));
}

// True for the calls with which a program prints an error and ends.
bool may_be_part_of_exit(const CallKind& kind) {
  constexpr long kCalls[] = {SYS_write, SYS_writev, SYS_ioctl, SYS_fcntl, SYS_futex, SYS_getrandom, SYS_tgkill};
  return !kind.yields || std::ranges::count(kCalls, kind.number) > 0;
}

// `loop`: see Spin::loop_address(); 0 if no scenario could name it.
Error overrun_of(const Thread& thread, std::string_view name, const Machine& machine, uint64_t loop) {
  const std::string& program = thread.process->program;
  return {ErrorCode::kTimeout,
          fmt::format(
              "thread {}{} of {} on {} has computed for {} CPU seconds without a system call{}", thread.number, name,
              program, machine.name(), Tracer::kMaxCpuSeconds,
              loop == 0
                  ? "; it computes for long, spins in a loop that counts its laps, or Linux blocks it"
                  : fmt::format(
                        "; if it waits for another thread, write `yield_at.{:?} = [{:#x}]` at the top of the scenario",
                        program, loop))};
}

}  // namespace

Kernel::Kernel(Env& its_env, Machine& its_machine, Tracer& tracer, const Command& its_command,
               std::unique_ptr<Sandbox> sandbox, std::function<void(std::string_view)> on_line)
    : env(its_env),
      machine(its_machine),
      command(its_command),
      readiness(env),
      clocks(env, machine, sandbox->root()),
      mirror(env, machine, command, *sandbox),
      staller({env, machine, command, sandbox->root(), readiness, clocks, threads_}),
      tracer_(tracer),
      sandbox_(std::move(sandbox)),
      on_line_(std::move(on_line)) {
  own_devices = {sandbox_->device_of("proc"), sandbox_->device_of(".")};
  for (const std::string& folder : writable_folders(command)) own_devices.push_back(sandbox_->device_of(folder));
  if (command.hooks.on_kernel) command.hooks.on_kernel(this);
}

Kernel::~Kernel() {
  machine.process()->shut_down = {};
  if (command.hooks.on_kernel) command.hooks.on_kernel(nullptr);
  if (command.acknowledged) *command.acknowledged = open_regular_file(root(), kAcknowledgedFile).content();
  if (command.is_process_one()) end_other_processes();
  sandbox_.reset();
  for (Thread& thread : threads_) thread.tracee.reap_if_killed();
}

// The end of process 1 would end them too, but their CPU time counts only if a parent waits for them.
void Kernel::end_other_processes() {
  const auto reaper = std::ranges::find_if(
      threads_, [](const Thread& one) { return one.process->id_in_guest == 1 && one.tracee.is_at_call(); });
  if (reaper == threads_.end()) return;
  for (const Thread& thread : threads_)
    if (thread.process != reaper->process)
      ::syscall(SYS_pidfd_send_signal, thread.process->handle.get(), SIGKILL, nullptr, 0);
  for (Thread& thread : threads_) thread.tracee.reap_if_killed();
  while (reaper->tracee.execute(SYS_wait4, {~uint64_t{0}, 0, WNOHANG | __WALL}) > 0) {
  }
}

Result<Exit> Kernel::run(const std::function<void()>& wait_for_stop) {
  std::shared_ptr<Process> first;
  bool must_shut_down = false, has_shut_down = false;
  machine.process()->shut_down = [&] {
    if (!std::exchange(must_shut_down, true)) readiness.look();
    return has_shut_down;
  };
  TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope_ = &scope;
    sockets.emplace(machine, readiness, scope);
    first = add_command(sandbox_->process(), {}, on_line_);
    if (command.hooks.beside)
      scope.spawn_daemon("beside", [&] { command.hooks.beside(std::bind_front(&Kernel::run_errand, this)); });
    if (mirror.has_shared_volumes())
      scope.spawn_daemon("shared volumes", [&] { command.shared_volumes->watch(env, [&] { readiness.look(); }); });
    scope.spawn_daemon("stop", [&] {
      if (wait_for_stop)
        wait_for_stop();
      else
        readiness.wait({}, kNever, [&] { return must_shut_down; });
      terminate(first);
    });
    const auto has_ended = [](const std::shared_ptr<Process>& process) { return process->status.has_value(); };
    readiness.wait({}, kNever, [&] { return has_ended(first) && std::ranges::all_of(terminated_, has_ended); });
    env.clock.sleep_for(env.scheduler, 1ms);  // the last bytes leave their sockets
  }));
  Result<Exit> exit = exit_of(*first);
  if (const auto crashed = std::ranges::find_if(terminated_, has_crashed); crashed != terminated_.end())
    return exit_of(**crashed);
  if (must_shut_down && !terminated_.empty()) {
    machine.world().trace().record(machine.actor(), "process", "has shut down");
    has_shut_down = true;
    readiness.wait({});  // the fault now ends the machine's process
  }
  return exit;
}

std::optional<Exit> Kernel::run_errand(const Errand& errand, const std::function<bool()>& must_stop) {
  constexpr Duration kPollInterval = 20ms;
  const auto has_ended = [this] { return command.is_process_one() && !find_thread_in_guest(1); };
  if (has_ended()) return {};
  const std::shared_ptr<Process> process = add_command(sandbox_->add_process(errand), errand, {});
  while (!readiness.wait({}, env.clock.now() + kPollInterval, [&] { return process->status.has_value(); })) {
    if (!must_stop()) continue;
    Sandbox::kill_group(process->id);
    signal_sent();
    return {};
  }
  if (has_ended()) return {};
  return process->console->end(*process->status);
}

// A shell without a trap does not pass SIGTERM on, so its children get the signal too. Docker does not do that.
void Kernel::terminate(const std::shared_ptr<Process>& process) {
  if (process->status) return;
  const bool is_containers_own = command.container && !command.arguments.empty();
  if (!is_containers_own && runs_shell(process->id) && !Signals::has_handler(*process, SIGTERM))
    for (const Thread& thread : threads_)
      if (thread.is_main() && thread.process->parent.lock() == process) terminate(thread.process);
  terminated_.push_back(process);
  signals.send(*process, is_containers_own ? command.container->stop_signal : SIGTERM);
}

Result<Exit> Kernel::exit_of(const Process& process) const {
  return process.console->end(*process.status, wanted_io_uring ? " (guests have no io_uring)" : "");
}

// `process`: null for a new one.
Thread& Kernel::add_thread(pid_t id, std::shared_ptr<Process> process, const Thread* parent,
                           std::optional<Tracee> tracee) {
  if (!process) process = std::make_shared<Process>(clocks, id);
  const pid_t id_in_guest = id == process->id ? process->id_in_guest : id_in_guest_of(id);
  const auto thread = threads_.insert(
      threads_.end(), {tracee.value_or(Tracee(tracer_, process->id, id)), process, id_in_guest, ++threads_made_});
  if (threads_.size() > kMostThreads) give_up(*thread, fmt::format("has more than {} threads", kMostThreads));
  staller.add(*thread, parent);
  scope_->spawn_daemon("guest thread", [this, thread] {
    (void)fiber::with_scope(env.scheduler, [&](fiber::Scope& own) {
      thread->scope = &own;
      own.on_release([&] { thread->scope = nullptr; });
      serve(*thread);
    });
    threads_.erase(thread);
  });
  return *thread;
}

std::shared_ptr<Process> Kernel::add_command(pid_t id, const Errand& errand, Console::OnLine on_line) {
  std::shared_ptr<Process> process = add_thread(id, nullptr, nullptr).process;
  process->console = std::make_shared<Console>(env, command.hooks, errand.name, std::move(on_line));
  if (const std::optional<Container>& container = errand.container ? errand.container : command.container) {
    process->user = {container->user, container->user, container->user};
    if (container->user != 0) leniency::note(machine, leniency::kUsers);
    process->group = {container->group, container->group, container->group};
  }
  return process;
}

std::shared_ptr<Process> Kernel::add_child(Thread& parent) {
  std::shared_ptr<Process> child = add_thread(parent.tracee.child(), nullptr, &parent).process;
  const bool shares_memory = parent.tracee.number() == SYS_vfork ||
                             (parent.tracee.number() == SYS_clone && (parent.tracee.arguments()[0] & CLONE_VM));
  child->traps = shares_memory ? parent.process->traps : std::make_shared<Traps>(child->id, *parent.process->traps);
  child->parent = parent.process;
  child->is_child = true;
  child->program = parent.process->program;
  child->console = parent.process->console;
  child->root = parent.process->root;
  child->user = parent.process->user;
  child->group = parent.process->group;
  return child;
}

void Kernel::begin_program(Thread& thread) {
  Process& process = *thread.process;
  process.program = name_of_task(process.id);
  process.timers.clear();
  process.giving_way = 0;
  process.holds_parent = false;
  staller.begin_program(thread);
  process.traps = std::make_shared<Traps>(process.id);
  if (command.hooks.observer) command.hooks.observer->after_exec(thread);
  if (!thread.tracee.prepare_program(random_bytes(16))) give_up(thread, "is a 32-bit program, which is not supported");
  trap_random_instructions(thread.tracee);
  set_yield_points(thread);
  signal_sent(&process);  // its other threads are gone
}

int64_t Kernel::replace_main_thread(Thread& thread) {
  Thread* main = find_thread(thread.process->id);
  if (!main) return -ESRCH;  // the process is being killed
  const std::expected<Tracee, int64_t> next = thread.tracee.replace(main->tracee);
  if (!next) return next.error();
  staller.end(*main);
  if (main->scope) main->scope->cancel();
  Thread& replacement = add_thread(thread.process->id, thread.process, &thread, *next);
  signals.forget(*main);
  begin_program(replacement);
  return kNative;
}

void Kernel::set_yield_points(const Thread& thread) {
  const auto found = command.yield_points.find(thread.process->program);
  if (found != command.yield_points.end() && !thread.tracee.ended() && !thread.tracee.set_breakpoints(found->second))
    give_up(thread, "cannot stop at the addresses of yield_at, because Linux refuses a hardware breakpoint there");
}

// Runs the thread through the breakpoints at which it does not stall. `stop`: kBusy if it is to be resumed.
Stop Kernel::pass_traps(Thread& thread, Stop stop) {
  Observer* const observer = command.hooks.observer;
  thread.process->traps->note_mask(thread.tracee);
  for (Traps& traps = *thread.process->traps;; stop = Stop::kBusy) {
    if (observer && thread.is_at_trap && observer->before_instruction(thread)) tracer_.begin_time_slice();
    if (std::exchange(thread.is_at_trap, false)) stop = traps.step_over(thread.tracee).value_or(Stop::kBusy);
    if (stop == Stop::kBusy) {
      if (observer) observer->before_resume(*this, thread);
      stop = thread.tracee.resume();
    }
    const Traps::Hit hit = traps.take_hit(thread.tracee, stop);
    thread.is_at_trap = hit != Traps::Hit::kNone;
    if (observer && !thread.is_at_trap && observer->takes_stop(*this, thread, stop)) continue;
    if (!thread.is_at_trap) return stop;
    if (hit == Traps::Hit::kOfRun && staller.hit(thread)) return Stop::kStall;
  }
}

// Never returns Stop::kBusy.
Stop Kernel::run_to_stop(Thread& thread) {
  constexpr size_t kStepsPerBusyMs = 4;  // so looking for a cycle slows a computation by about a tenth
  constexpr Duration kFirstPause = 10us, kLongestPause = 20ms;
  clocks.update();
  if (has_coverage_calls) clocks.set_coverage_calls(draw_coverage_calls(env));
  staller.begin_time_slice(thread);
  tracer_.begin_time_slice();
  Stop stop = pass_traps(thread, Stop::kBusy);
  std::string name;  // of the thread, which has ended after an overrun
  uint64_t loop = 0;
  while (stop == Stop::kBusy) {
    name = fmt::format(" ({})", name_of_task(thread.tracee.id()));
    Spin spin(thread.tracee);
    if (spin.find(kStepsPerBusyMs * static_cast<size_t>(tracer_.busy_ms()))) {
      machine.world().trace().detail(machine.actor(), "call", "thread {}: spins", thread.number);
      end_time_slice(thread);
      Duration pause = kFirstPause;
      do {
        wait_while_spinning(thread, pause);
        pause = std::min(2 * pause, kLongestPause);
        if (command.hooks.observer) command.hooks.observer->before_lap(thread);
      } while (spin.continues());
    }
    if (const uint64_t address = spin.loop_address()) loop = address;
    stop = pass_traps(thread, spin.stop());
  }
  end_time_slice(thread);
  if (tracer_.take_overrun()) scope_->fail(overrun_of(thread, name, machine, command.workplace ? 0 : loop));
  return stop;
}

void Kernel::end_time_slice(Thread& thread) {
  staller.end_time_slice(thread);
  thread.is_waiting = false;
  thread.ran_at = machine.world().now();
  ++time_slices_;
  ++thread.process->time_slices;
  signals.update_files();
}

// Only another thread or a signal can end the cycle.
void Kernel::wait_while_spinning(Thread& thread, Duration pause) {
  thread.is_waiting = true;
  readiness.wait(
      {}, kNever, [&, seen = time_slices_] { return time_slices_ != seen || signals.interrupts(thread); },
      &thread.is_asleep);
  clocks.spend(pause);
  clocks.update();
  staller.begin_time_slice(thread);
  tracer_.begin_time_slice();
}

// A thread that has woken a thread which only computes, such as a compiler, waits until all such threads are idle.
// Interpreted code counts the laps of its loops, so a loop that spins has a cycle (spin.h) only once it is compiled.
void Kernel::give_way(Thread& thread) {
  constexpr Duration kLongest = 2ms;
  const auto computes = [&](const Thread& other) {
    return other.process == thread.process && !other.has_written && !other.is_waiting && !other.tracee.ended();
  };
  uint32_t& giving_way = thread.process->giving_way;
  const uint32_t depth = ++giving_way;  // a thread that gives way later goes on earlier
  thread.is_waiting = true;
  readiness.wait({}, env.clock.now() + kLongest,
                 [&] { return giving_way <= depth && std::ranges::none_of(threads_, computes); });
  --giving_way;
}

// A thread that polls for a stalled one would make each millisecond of the stall cost 500 calls, so it slows down.
Duration Kernel::pause_after_calls(Thread& thread) {
  constexpr uint32_t kPlainPauses = 4, kMaxDoublings = 6;
  thread.pauses_beside_stall = std::ranges::any_of(threads_, &Thread::is_stalled) ? thread.pauses_beside_stall + 1 : 0;
  return kTimeOfThese *
         (1 << std::min(std::max(thread.pauses_beside_stall, kPlainPauses) - kPlainPauses, kMaxDoublings));
}

void Kernel::serve(Thread& thread) {
  Tracee& tracee = thread.tracee;
  set_yield_points(thread);
  staller.start(thread);
  for (;;) {
    env.scheduler.throw_if_cancelled();
    signals.wait_while_stopped(thread);
    const Stop stop = run_to_stop(thread);
    if (stop != Stop::kEnded) terminals.notice_hangups();
    // Before the answer; afterwards another thread could take the data for which Linux is about to execute a read.
    if ((stop == Stop::kCall || stop == Stop::kSignal) && ++thread.calls_in_a_row >= kMostCallsInARow) {
      thread.calls_in_a_row = 0;
      readiness.look();
      env.clock.sleep_for(env.scheduler, pause_after_calls(thread));
      env.scheduler.throw_if_cancelled();
    }
    switch (stop) {
      case Stop::kCall: answer_call(thread); break;
      case Stop::kSignal: signals.before_delivery(thread); break;
      case Stop::kBusy: break;
      case Stop::kStall: staller.stall_at_breakpoint(thread); break;
      case Stop::kBreakpoint:
        readiness.look();
        clocks.spend(kTimeOfALap);
        break;
      case Stop::kCycleCounter:
        tracee.answer_cycle_counter(2 * static_cast<uint64_t>(clocks.read(ClockKind::kMonotonic).count()));
        break;
      case Stop::kRandomNumber: tracee.answer_random_number(xxh3(random_bytes(8))); break;
      case Stop::kNewThread:
        add_thread(tracee.child(), thread.process, &thread);
        staller.after_call(thread);
        break;
      case Stop::kNewProcess:
        add_child(thread);
        if (tracee.number() == SYS_clone) staller.after_call(thread);
        break;
      case Stop::kVfork: {
        const std::shared_ptr<Process> child = add_child(thread);
        child->holds_parent = true;
        readiness.wait({}, kNever, [&] { return !child->holds_parent; }, &thread.is_asleep);
        break;
      }
      case Stop::kExec: begin_program(thread); break;
      case Stop::kStopped: signals.stop(thread); break;
      case Stop::kEnded:
        ended(thread);
        signal_sent();
        return;
    }
    if (std::exchange(thread.gives_way, false)) give_way(thread);
  }
}

void Kernel::answer_call(Thread& thread) {
  staller.before_call(thread);
  Call call(*this, thread);
  thread.has_written |= is_output(call);
  if (command.hooks.on_call) command.hooks.on_call(call);
  const CallKind* kind = find_call(call.number);
  if (kind && !may_be_part_of_exit(*kind)) thread.process->lacks_io_uring = call.number == SYS_io_uring_setup;
  if (kind && kind->yields) {
    readiness.look();
    env.scheduler.yield();
    env.scheduler.throw_if_cancelled();
  }
  const uint32_t empty_polls = thread.empty_polls;
  int64_t result = kind ? kind->answer(call) : call.unknown();
  while (result == kAgain)
    if ((result = kind->answer(call)) == kNative) result = call.execute();
  env.scheduler.throw_if_cancelled();
  if (call.bad_address()) result = -EFAULT;
  if (kind && kind->yields && result != -EAGAIN && (result != 0 || thread.empty_polls == empty_polls))
    thread.empty_polls = 0;
  RunTrace& trace = machine.world().trace();
  trace.fold_decision(fold(static_cast<uint64_t>(call.number) << 32 | thread.number, static_cast<uint64_t>(result)));
  if (trace.recording() && (!kind || kind->yields))
    trace.detail(machine.actor(), "call", "thread {}: {}{}", thread.number, name_of_call(call.number),
                 result == kNative ? "" : fmt::format(" = {}", result));
  if (result == kNative) return;
  thread.tracee.answer(result);
  // Another thread could take the signal that has interrupted the call.
  if (!Tracee::is_restart(result) && result != -EINTR) staller.after_call(thread);
}

void Kernel::ended(Thread& thread) {
  const int fatal = thread.process->fatal_signal, status = fatal != 0 ? fatal : thread.tracee.exit_status();
  const bool has_failed = WIFSIGNALED(status) ? WTERMSIG(status) == SIGABRT : status != 0;
  if (thread.process->lacks_io_uring && has_failed)
    scope_->fail({ErrorCode::kUnsupported,
                  fmt::format("{} on {} needs io_uring, which is not supported; configure it to work without",
                              thread.process->program, machine.name())});
  if (thread.is_main()) {
    sandbox_->reap_orphans();
    thread.process->status = status;
    thread.process->holds_parent = false;
    if (WIFEXITED(status)) add_sdk_output(*this, *thread.process, "\n");
    if (thread.process->is_child && has_crashed(thread.process) && command.hooks.on_crash)
      command.hooks.on_crash(thread.process->program, WTERMSIG(status));
    for (Thread& other : threads_) ++other.process->signal_events;  // such as SIGCHLD
  }
  staller.end(thread);
  signals.forget(thread);
  if (command.hooks.observer) command.hooks.observer->after_end(thread);
  wake_changed_futexes();
}

void Kernel::signal_sent(Process* receiver) {
  for (Thread& thread : threads_) {
    if (receiver && thread.process.get() != receiver) continue;
    ++thread.process->signal_events;
    if (thread.tracee.ended() || !thread.tracee.reap_if_killed()) continue;
    ended(thread);
    if (thread.scope) thread.scope->cancel();
    if (thread.is_main()) return signal_sent();  // its children may die with it
  }
  signals.update_files();
  readiness.look();
}

bool Kernel::is_deadlocked() {
  readiness.look();
  return !threads_.empty() && !clocks.has_running_timer() &&
         std::ranges::all_of(threads_, [](const Thread& thread) { return thread.is_asleep || thread.tracee.ended(); });
}

Thread* Kernel::find_thread(pid_t id) {
  for (Thread& thread : threads_)
    if (thread.tracee.id() == id && !thread.tracee.ended()) return &thread;
  return nullptr;
}

Thread* Kernel::find_thread_in_guest(pid_t id_in_guest) {
  for (Thread& thread : threads_)
    if (thread.id_in_guest == id_in_guest && !thread.tracee.ended()) return &thread;
  return nullptr;
}

void Kernel::wake_changed_futexes() {
  for (FutexWaiter* waiter : futexes)
    if (uint32_t value = 0; waiter->shared && waiter->thread.tracee.read(waiter->address, &value, sizeof value))
      waiter->woken |= value != waiter->expected;
}

void Kernel::give_up(const Thread& thread, std::string_view what) {
  scope_->fail(
      fail(ErrorCode::kUnsupported, fmt::format("{} on {} {}", thread.process->program, machine.name(), what)).error());
}

size_t Kernel::threads_of(const Process& process) const {
  return static_cast<size_t>(std::ranges::count_if(
      threads_, [&](const Thread& thread) { return thread.process.get() == &process && !thread.tracee.ended(); }));
}

std::string Kernel::random_bytes(size_t count) {
  const uint64_t seed = env.random.draw(named_site("guest"), 0, 0);
  std::string bytes(count, '\0');
  for (size_t i = 0; i < count; ++i) bytes[i] = static_cast<char>(mix(fold(seed, i / 8)) >> i % 8 * 8);
  return bytes;
}

Result<Exit> run_guest(Env& env, Machine& machine, Tracer& tracer, const Command& command,
                       const std::function<void(std::string_view)>& on_line,
                       const std::function<void()>& wait_for_stop) {
  if (command.shared_volumes && command.container) TRY(command.shared_volumes->provide(*command.container));
  std::vector<long> unstopped = unstopped_calls(command);
  if (command.hooks.observer) std::erase(unstopped, SYS_exit_group);
  auto sandbox = TRY(Sandbox::start(tracer, command, host_name_of(machine, command), machine.boots(),
                                    system_files(machine, command), unstopped));
  return Kernel(env, machine, tracer, command, std::move(sandbox), on_line).run(wait_for_stop);
}

}  // namespace mneme::sim::guest
