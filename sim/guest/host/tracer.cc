#include "sim/guest/host/tracer.h"

#include <sched.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <ctime>

#include "core/base/check.h"

namespace mneme::sim::guest {

namespace {

constexpr int64_t kWatchEveryMs = 10;  // The watchdog's interval, in real time.
constexpr int64_t kFirstInterruptMs = 10;
constexpr int kNoStatus = -1;

// The state of the current time slice, shared with the signal handler.
struct Watched {
  std::atomic<pid_t> process = 0;  // The process that is running, or 0.
  std::atomic<pid_t> thread = 0;   // The awaited thread of that process.
  std::atomic<bool> interruptible = false;
  int status = 0;  // The status of waitpid(), which may have returned just before the handler runs.
  std::map<pid_t, int>* early = nullptr;  // Tracer::early_
  std::atomic<int64_t> ticks = 0;         // How often the handler has seen the thread run.
  std::atomic<int64_t> cpu_ms = 0;        // The process's CPU time at the first tick.
  std::atomic<int64_t> user_ms = 0;       // The user time at the first tick.
  std::atomic<int64_t> busy_ms = 0;       // see Tracer::busy_ms()
  std::atomic<bool> overran = false;
} watched;

// The low bits of the id of a process's clock say what the clock counts.
enum class Counted : uint8_t { kUser = 1, kAll = 2 };

int64_t cpu_ms_of(pid_t process, Counted counted) {
  timespec used{};
  ::clock_gettime(~process * 8 + static_cast<int>(counted), &used);
  return used.tv_sec * 1000 + used.tv_nsec / 1'000'000;
}

// Linux reports the end of a main thread only after that of all others, so this takes their statuses. Returns whether
// the awaited thread has one.
bool collect_others() {
  for (int status = 0;;) {
    siginfo_t info{};
    ::waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT | __WALL);  // includes the stops of traced threads
    if (info.si_pid == 0 || info.si_pid == watched.thread) return info.si_pid != 0;
    if (::waitpid(info.si_pid, &status, WNOHANG | __WALL) > 0) (*watched.early)[info.si_pid] = status;
  }
}

// Acts only while the simulator is in waitpid(), so it may allocate memory.
void watch(int) {
  const pid_t process = watched.process;
  if (process == 0) return;
  const int saved = errno;
  const bool runs = !collect_others() && watched.status == kNoStatus;
  const int64_t cpu_ms = cpu_ms_of(process, Counted::kAll), user_ms = cpu_ms_of(process, Counted::kUser);
  if (watched.ticks++ == 0) {
    watched.cpu_ms = cpu_ms;
    watched.user_ms = user_ms;
  }
  // Only user time proves that the thread has left the call at which it stood, which an interruption might restart.
  const int64_t busy_ms = user_ms - watched.user_ms;
  if ((cpu_ms - watched.cpu_ms) / 1000 >= Tracer::kMaxCpuSeconds ||
      watched.ticks * kWatchEveryMs / 1000 >= Tracer::kMaxRealSeconds) {
    watched.overran = true;
    ::kill(process, SIGKILL);
  } else if (runs && watched.interruptible && busy_ms >= kFirstInterruptMs && busy_ms >= 2 * watched.busy_ms) {
    watched.busy_ms = busy_ms;
    ::ptrace(PTRACE_INTERRUPT, watched.thread.load(), 0, 0);
  }
  errno = saved;
}

// Guests may not read the cycle counter. If the simulator might, Linux would change a control register at each switch
// between the two, which costs a quarter of a stop in a virtual machine. So the simulator gives up that right too,
// until its next SIGSEGV. The instruction is then repeated, so a true fault reaches the former handler.
struct CounterTrap {
  std::atomic<bool> is_set = false;
  struct sigaction former = {};
} counter_trap;

void allow_cycle_counter() {
  if (!counter_trap.is_set.exchange(false)) return;
  ::prctl(PR_SET_TSC, PR_TSC_ENABLE);
  ::sigaction(SIGSEGV, &counter_trap.former, nullptr);
}

void trap_cycle_counter() {
  if (counter_trap.is_set) return;
  struct sigaction action = {};
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  action.sa_sigaction = [](int signal, siginfo_t* info, void*) {
    allow_cycle_counter();
    if (info->si_code <= 0) ::raise(signal);  // sent by a process
  };
  ::sigaction(SIGSEGV, &action, &counter_trap.former);
  counter_trap.is_set = true;
  ::prctl(PR_SET_TSC, PR_TSC_SIGSEGV);
}

}  // namespace

Tracer::Tracer() {
  // Guests inherit the processor. They take turns with the simulator anyway, and waking another processor is slow.
  cpu_set_t one{};
  CPU_SET(static_cast<size_t>(::sched_getcpu()), &one);
  ::sched_setaffinity(0, sizeof one, &one);
  rlimit files{};  // the simulator has a descriptor for each connection of each guest
  ::getrlimit(RLIMIT_NOFILE, &files);
  files.rlim_cur = files.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &files);
  std::signal(SIGPIPE, SIG_IGN);

  watched.early = &early_;
  std::signal(SIGRTMIN, watch);
  sigevent event{};
  event.sigev_notify = SIGEV_THREAD_ID;  // only this thread may use ptrace
  event._sigev_un._tid = ::gettid();
  event.sigev_signo = SIGRTMIN;
  constexpr timespec kTick{0, kWatchEveryMs * 1'000'000};
  const itimerspec ticks{kTick, kTick};
  CHECK(::timer_create(CLOCK_MONOTONIC, &event, &watchdog_) == 0);
  ::timer_settime(watchdog_, 0, &ticks, nullptr);
}

Tracer::~Tracer() {
  ::timer_delete(watchdog_);
  allow_cycle_counter();
}

void Tracer::begin_time_slice() {
  constexpr uint64_t kTimeSlicesPerTrap = 256;  // bounds the cost if the simulator often reads a real clock
  if (time_slices_++ % kTimeSlicesPerTrap == 0) trap_cycle_counter();
  watched.ticks = watched.busy_ms = 0;
}

int64_t Tracer::busy_ms() const { return watched.busy_ms; }

bool Tracer::take_overrun() { return watched.overran && watched.overran.exchange(false); }

// Asking for one thread is much faster than asking for any, for which Linux goes through all of them.
int Tracer::wait(pid_t process, pid_t thread, bool interruptible) {
  if (const auto known = early_.extract(thread)) return known.mapped();
  watched.status = kNoStatus;
  watched.thread = thread;
  watched.interruptible = interruptible;
  watched.process = process;
  const pid_t stopped = ::waitpid(thread, &watched.status, __WALL);
  watched.process = 0;
  CHECK(stopped == thread);
  return watched.status;
}

int Tracer::wait_among_all(pid_t thread) { return wait_for_exec(thread, thread).second; }

std::pair<pid_t, int> Tracer::wait_for_exec(pid_t process, pid_t thread) {
  for (int status = 0; !early_.contains(thread) && !early_.contains(process);) {
    const pid_t stopped = ::waitpid(-1, &status, __WALL);
    CHECK(stopped > 0);
    early_[stopped] = status;
  }
  const pid_t id = early_.contains(thread) ? thread : process;
  return {id, early_.extract(id).mapped()};
}

}  // namespace mneme::sim::guest
