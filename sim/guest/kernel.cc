#include "sim/guest/kernel.h"

#include <fmt/format.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstring>

#include "sim/guest/call.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMostThreads = 2000;
constexpr size_t kMostLineBytes = 1 << 20;
// Computing takes no virtual time. But a thread that polls without ever waiting must let time pass.
constexpr uint32_t kMostCallsInARow = 100;
constexpr Duration kTimeOfThese = 200us;

constexpr uint64_t bit_of(int signal) { return uint64_t{1} << (signal - 1); }

std::string program_of(const Thread& thread) {
  const std::string name = read_proc(fmt::format("/proc/{}/comm", thread.process->id));
  return name.substr(0, name.find('\n'));
}

// True for the calls with which a program prints an error and ends.
bool may_be_part_of_exit(const CallKind& kind) {
  constexpr long kCalls[] = {SYS_write, SYS_writev, SYS_ioctl, SYS_fcntl, SYS_futex, SYS_getrandom, SYS_tgkill};
  return !kind.yields || std::ranges::count(kCalls, kind.number) > 0;
}

}  // namespace

GuestTimer::GuestTimer(env::Clock& its_clock)
    : Timer([](Timer& fired) {
        auto& timer = static_cast<GuestTimer&>(fired);
        if (timer.interval > 0ns) timer.clock.timers().arm(timer, timer.at() + timer.interval);
        timer.expired();
      }),
      clock(its_clock) {}

Process::Process(env::Clock& clock, pid_t its_id)
    : id(its_id), handle(::syscall(SYS_pidfd_open, id, 0)), alarm(clock) {}

Kernel::Kernel(Env& its_env, Machine& its_machine, Tracer& tracer, std::unique_ptr<Sandbox> sandbox,
               std::function<void(std::string_view)> on_line)
    : env(its_env),
      machine(its_machine),
      readiness(env),
      mirror(env, machine, sandbox->root()),
      tracer_(tracer),
      sandbox_(std::move(sandbox)),
      on_line_(std::move(on_line)) {
  for (const char* path : {"proc", ".", "data", "tmp", "dev/shm"})
    own_devices.push_back(HostFd(::openat(root().get(), path, O_PATH)).status().st_dev);
}

Kernel::~Kernel() {
  sandbox_.reset();
  for (Thread& thread : threads_) thread.tracee.reap_if_killed();
}

Result<Exit> Kernel::run(const std::function<void()>& wait_for_stop) {
  TRY(fiber::with_scope(env.scheduler, [&](fiber::Scope& scope) {
    scope_ = &scope;
    sockets.emplace(machine, readiness, scope);
    const std::shared_ptr<Process> first = add_thread(sandbox_->process(), nullptr).process;
    if (wait_for_stop)
      scope.spawn_daemon("stop", [this, first, &wait_for_stop] {
        wait_for_stop();
        ::syscall(SYS_pidfd_send_signal, first->handle.get(), SIGTERM, nullptr, 0);
        signal_sent();
      });
    readiness.wait({}, kNever, [&] { return status_.has_value(); });
    env.clock.sleep_for(env.scheduler, 1ms);  // the last bytes leave their sockets
  }));
  for (const bool is_error : {false, true})
    if (!unfinished_[is_error].empty()) print(is_error, "\n");
  return exit_of(*status_);
}

Result<Exit> Kernel::exit_of(int status) const {
  const std::string output = last_line_.empty() ? "" : ": " + last_line_;
  if (WIFSIGNALED(status))
    return Exit{128 + WTERMSIG(status),
                fmt::format("ended by signal SIG{}{}", ::sigabbrev_np(WTERMSIG(status)) ?: "RT", output)};
  const int code = WEXITSTATUS(status);
  if (code == 126 || code == 127)  // the shell's codes
    return fail(ErrorCode::kUnsupported,
                fmt::format("{} cannot start its program{}; install it, or list its folder in `mounts`", machine.name(),
                            output));
  return Exit{code, fmt::format("ended with exit code {}{}{}", code,
                                wanted_io_uring ? " (guests have no io_uring)" : "", output)};
}

// `process`: null for a new one.
Thread& Kernel::add_thread(pid_t id, std::shared_ptr<Process> process) {
  if (!process) process = std::make_shared<Process>(env.clock, id);
  const auto thread = threads_.insert(threads_.end(), {Tracee(tracer_, process->id, id), process, ++threads_made_});
  if (threads_.size() > kMostThreads) give_up(*thread, fmt::format("has more than {} threads", kMostThreads));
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

std::shared_ptr<Process> Kernel::add_child(Thread& parent) {
  std::shared_ptr<Process> child = add_thread(parent.tracee.child(), nullptr).process;
  child->clocks_address = parent.process->clocks_address;
  return child;
}

void Kernel::begin_program(Thread& thread) {
  const std::optional<uint64_t> clocks_address = thread.tracee.prepare_program(random_bytes(16));
  if (!clocks_address) give_up(thread, "is a 32-bit program, which is not supported");
  thread.process->clocks_address = clocks_address.value_or(0);
  thread.process->clocks = {};
  thread.process->holds_parent = false;
  signal_sent();  // the other threads of the process are gone
}

Duration Kernel::wall_time() const {
  return std::chrono::milliseconds(kEpochMs + machine.options().wall_offset_ms) + Duration(machine.world().now());
}

void Kernel::update_clocks(Thread& thread) {
  Process& process = *thread.process;
  const VdsoClocks now{(env.clock.now() - Instant()).count(), std::max<int64_t>(wall_time().count(), 0)};
  if (process.clocks_address != 0 && std::exchange(process.clocks, now) != now)
    thread.tracee.write(process.clocks_address, &now, sizeof now);
}

void Kernel::serve(Thread& thread) {
  Tracee& tracee = thread.tracee;
  for (;;) {
    env.scheduler.throw_if_cancelled();
    update_clocks(thread);
    switch (tracee.resume()) {
      case Stop::kCall: answer_call(thread); break;
      case Stop::kCycleCounter:
        tracee.answer_cycle_counter(2 * static_cast<uint64_t>((env.clock.now() - Instant()).count()));
        break;
      case Stop::kNewThread: add_thread(tracee.child(), thread.process); break;
      case Stop::kNewProcess: add_child(thread); break;
      case Stop::kVfork: {
        const std::shared_ptr<Process> child = add_child(thread);
        child->holds_parent = true;
        readiness.wait({}, kNever, [&] { return !child->holds_parent; });
        break;
      }
      case Stop::kExec: begin_program(thread); break;
      case Stop::kStopped: give_up(thread, "is stopped by a signal, which is not supported"); break;
      case Stop::kEnded:
        ended(thread);
        signal_sent();
        return;
    }
    if (++thread.calls_in_a_row < kMostCallsInARow) continue;
    thread.calls_in_a_row = 0;
    readiness.look();
    env.clock.sleep_for(env.scheduler, kTimeOfThese);
  }
}

void Kernel::answer_call(Thread& thread) {
  Call call(*this, thread);
  ++thread.process->calls;
  const CallKind* kind = find_call(call.number);
  if (kind && !may_be_part_of_exit(*kind))
    thread.process->lacks_io_uring = call.number == SYS_io_uring_setup ? program_of(thread) : "";
  if (kind && kind->yields) {
    readiness.look();
    env.scheduler.yield();
    env.scheduler.throw_if_cancelled();
  }
  int64_t result = kind ? kind->answer(call) : call.unsupported();
  while (result == kAgain)
    if ((result = kind->answer(call)) == kNative) result = call.execute();
  env.scheduler.throw_if_cancelled();
  if (call.bad_address()) result = -EFAULT;
  RunTrace& trace = machine.world().trace();
  trace.fold_decision(fold(static_cast<uint64_t>(call.number) << 32 | thread.number, static_cast<uint64_t>(result)));
  if (trace.recording() && kind->yields)
    trace.detail(machine.actor(), "call", "thread {}: {}{}", thread.number, name_of_call(call.number),
                 result == kNative ? "" : fmt::format(" = {}", result));
  if (result != kNative) thread.tracee.answer(result);
}

void Kernel::ended(Thread& thread) {
  if (tracer_.overran())
    scope_->fail(
        fail(ErrorCode::kTimeout,
             fmt::format("a program on {} has computed for {} CPU seconds without a system call, or Linux blocks it",
                         machine.name(), Tracer::kMostCpuSeconds))
            .error());
  const int status = thread.tracee.exit_status();
  const bool has_failed = WIFSIGNALED(status) ? WTERMSIG(status) == SIGABRT : status != 0;
  if (const std::string& program = thread.process->lacks_io_uring; !program.empty() && has_failed)
    scope_->fail({ErrorCode::kUnsupported,
                  fmt::format("{} on {} needs io_uring, which is not supported; configure it to work without", program,
                              machine.name())});
  if (thread.tracee.id() == thread.process->id) sandbox_->reap_orphans();
  if (thread.number == 1) status_ = thread.tracee.exit_status();
  thread.process->holds_parent = false;
  wake_changed_futexes();
}

void Kernel::signal_sent() {
  ++signal_events_;
  for (Thread& thread : threads_) {
    if (thread.tracee.ended() || !thread.tracee.reap_if_killed()) continue;
    ended(thread);
    if (thread.scope) thread.scope->cancel();
  }
  for (Thread& thread : threads_) {
    if (thread.tracee.id() != thread.process->id) continue;
    for (const auto& [number, fd] : thread.process->signalfds) {
      if (eventfd_t count = 0; fd.counter.ready(POLLIN) != 0) ::eventfd_read(fd.counter.get(), &count);
      if (signals_of(thread).pending & fd.mask) ::eventfd_write(fd.counter.get(), 1);
    }
  }
  readiness.look();
}

const Signals& Kernel::signals_of(Thread& thread) {
  if (thread.signals_read == signal_events_ && thread.signals.pending == 0) return thread.signals;
  thread.signals_read = signal_events_;
  const std::string status = thread.tracee.ended() ? "" : read_proc(fmt::format("/proc/{}/status", thread.tracee.id()));
  auto set = [&](std::string_view name) -> uint64_t {
    const size_t at = status.find(name);
    return at == status.npos ? 0 : std::strtoull(&status[at + name.size()], nullptr, 16);
  };
  constexpr uint64_t kIgnoredByDefault = bit_of(SIGCHLD) | bit_of(SIGURG) | bit_of(SIGWINCH) | bit_of(SIGCONT);
  thread.signals = {set("\nSigPnd:") | set("\nShdPnd:"), set("\nSigBlk:"),
                    set("\nSigIgn:") | (kIgnoredByDefault & ~set("\nSigCgt:"))};
  return thread.signals;
}

void Kernel::wake_changed_futexes() {
  for (FutexWaiter* waiter : futexes)
    if (uint32_t value = 0; waiter->thread.tracee.read(waiter->address, &value, sizeof value))
      waiter->woken |= value != waiter->expected;
}

void Kernel::give_up(const Thread& thread, std::string_view what) {
  scope_->fail(
      fail(ErrorCode::kUnsupported, fmt::format("{} on {} {}", program_of(thread), machine.name(), what)).error());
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

void Kernel::print(bool is_error, std::string_view bytes) {
  std::string& line = unfinished_[is_error];
  for (const char c : bytes) {
    if (c != '\n') line += c;
    if (c != '\n' && line.size() < kMostLineBytes) continue;
    if (!is_error && on_line_) on_line_(line);
    std::ranges::replace_if(
        line, [](unsigned char byte) { return byte < ' '; }, ' ');  // such as escape sequences
    env.trace.line(env::Level::kInfo, "output", line);
    if (on_output) on_output(line);
    if (!line.empty()) last_line_ = line.substr(0, 200);
    line.clear();
  }
}

Result<Exit> run_guest(Env& env, Machine& machine, Tracer& tracer, const Command& command,
                       const std::function<void(std::string_view)>& on_line,
                       const std::function<void()>& wait_for_stop) {
  std::string hosts = "127.0.0.1 localhost\n::1 ip6-localhost\n";
  for (uint32_t n = 1; n <= machine.world().machine_count(); ++n)
    hosts += fmt::format("{} {}\n", ip::Address::of_machine(n).text(), machine.world().machine(n).name());
  auto sandbox = TRY(Sandbox::start(tracer, command, machine.name(), hosts, unstopped_calls()));
  Kernel kernel(env, machine, tracer, std::move(sandbox), on_line);
  kernel.on_output = command.on_output;
  return kernel.run(wait_for_stop);
}

}  // namespace mneme::sim::guest
