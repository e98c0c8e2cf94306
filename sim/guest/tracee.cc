#include "sim/guest/tracee.h"

#include <asm/prctl.h>
#include <cpuid.h>
#include <elf.h>
#include <sched.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <atomic>
#include <cerrno>
#include <csignal>
#include <ctime>

#include "core/base/check.h"
#include "sim/guest/vdso.h"

namespace mneme::sim::guest {

namespace {

// Shared with the signal handler, which runs once per real second.
struct Watched {
  std::atomic<pid_t> process = 0;  // that runs now; 0: none
  std::atomic<time_t> since = -1;  // its CPU seconds when the handler first saw it run; -1: not yet
  std::atomic<int> ticks = 0;      // since then
  std::atomic<bool> overran = false;
} watched;

void watch(int) {
  const int saved = errno;
  clockid_t clock{};
  timespec used{};
  if (const pid_t process = watched.process;
      process != 0 && ::clock_getcpuclockid(process, &clock) == 0 && ::clock_gettime(clock, &used) == 0) {
    if (watched.since < 0) watched.since = used.tv_sec, watched.ticks = 0;
    if (used.tv_sec - watched.since >= Tracer::kMostCpuSeconds || ++watched.ticks > Tracer::kMostRealSeconds) {
      watched.overran = true;
      ::kill(process, SIGKILL);
    }
  }
  errno = saved;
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

  std::signal(SIGRTMIN, watch);
  sigevent event{};
  event.sigev_notify = SIGEV_SIGNAL;
  event.sigev_signo = SIGRTMIN;
  const itimerspec each_second{{1, 0}, {1, 0}};
  CHECK(::timer_create(CLOCK_MONOTONIC, &event, &watchdog_) == 0);
  ::timer_settime(watchdog_, 0, &each_second, nullptr);
}

Tracer::~Tracer() { ::timer_delete(watchdog_); }

bool Tracer::overran() const { return watched.overran; }

// Waits for any thread, because Linux reports the end of a main thread only after that of all others.
int Tracer::wait(pid_t process, pid_t thread) {
  if (const auto known = early_.extract(thread)) return known.mapped();
  // Usually the thread has stopped already, and asking for one thread is faster.
  if (int status = 0; ::waitpid(thread, &status, __WALL | WNOHANG) == thread) return status;
  watched.since = -1;
  watched.process = process;
  for (int status = 0;;) {
    const pid_t stopped = ::waitpid(-1, &status, __WALL);
    CHECK(stopped > 0);
    if (stopped == thread) return watched.process = 0, status;
    early_[stopped] = status;
  }
}

bool Tracee::step(int request, int signal) {
  if (ended_) return false;
  ::ptrace(static_cast<__ptrace_request>(request), thread_, 0, signal);
  status_ = tracer_.wait(process_, thread_);
  ended_ = !WIFSTOPPED(status_);
  return !ended_;
}

Stop Tracee::resume() {
  executed_ = false;
  for (int signal = 0; step(PTRACE_CONT, signal);) {
    ::ptrace(PTRACE_GETREGS, thread_, 0, &registers_);
    switch (status_ >> 16) {
      case PTRACE_EVENT_SECCOMP: return Stop::kCall;
      case PTRACE_EVENT_CLONE:
      case PTRACE_EVENT_FORK:
        return number() == SYS_clone && (registers_.rdi & CLONE_THREAD) ? Stop::kNewThread : Stop::kNewProcess;
      case PTRACE_EVENT_VFORK: return Stop::kVfork;
      case PTRACE_EVENT_EXEC: return Stop::kExec;
      case PTRACE_EVENT_STOP:
        if (WSTOPSIG(status_) != SIGTRAP) return Stop::kStopped;
        return resume();  // only the news of a SIGCONT
      default:
        if (WSTOPSIG(status_) == SIGSEGV && cycle_counter_bytes() > 0) return Stop::kCycleCounter;
        signal = WSTOPSIG(status_) == SIGSEGV && answer_cpuid() ? 0 : WSTOPSIG(status_);
    }
  }
  return Stop::kEnded;
}

pid_t Tracee::child() {
  unsigned long id = 0;
  ::ptrace(PTRACE_GETEVENTMSG, thread_, 0, &id);
  tracer_.wait(0, static_cast<pid_t>(id));
  return static_cast<pid_t>(id);
}

// A killed thread leaves its stop at once, so requests fail.
bool Tracee::reap_if_killed() {
  unsigned long ignored = 0;
  if (ended_ || ::ptrace(PTRACE_GETEVENTMSG, thread_, 0, &ignored) == 0) return ended_;
  status_ = tracer_.wait(0, thread_);
  return ended_ = true;
}

Arguments Tracee::arguments() const {
  return {registers_.rdi, registers_.rsi, registers_.rdx, registers_.r10, registers_.r8, registers_.r9};
}

int64_t Tracee::execute(long number, const Arguments& a) {
  if (ended_) return -ESRCH;
  user_regs_struct r = registers_;
  r.orig_rax = static_cast<uint64_t>(number);
  r.rdi = a[0], r.rsi = a[1], r.rdx = a[2], r.r10 = a[3], r.r8 = a[4], r.r9 = a[5];
  if (executed_) {
    r.rip -= 2;  // to the SYSCALL instruction
    r.rax = r.orig_rax;
  }
  ::ptrace(PTRACE_SETREGS, thread_, 0, &r);
  if (executed_) {  // no signal handler may run on the way into the call
    uint64_t mask = 0;
    const uint64_t all = ~uint64_t{0};
    ::ptrace(PTRACE_GETSIGMASK, thread_, sizeof mask, &mask);
    ::ptrace(PTRACE_SETSIGMASK, thread_, sizeof all, &all);
    while (step(PTRACE_SYSCALL) && status_ >> 16 == PTRACE_EVENT_STOP) {  // SIGCONT causes this stop, even if blocked
    }
    ::ptrace(PTRACE_SETSIGMASK, thread_, sizeof mask, &mask);
  }
  executed_ = true;
  while (step(PTRACE_SYSCALL))
    if (status_ >> 16 == 0) return ::ptrace(PTRACE_PEEKUSER, thread_, offsetof(user_regs_struct, rax), 0);
  return -ESRCH;
}

void Tracee::answer(int64_t result) {
  // Linux repeats a call only if it still finds the call's number, which skipping the call would overwrite.
  if (result == kInterrupted && !executed_) execute(SYS_getpid, {});
  if (ended_) return;
  user_regs_struct r = registers_;
  r.rax = static_cast<uint64_t>(result);
  if (!executed_) r.orig_rax = ~uint64_t{0};
  ::ptrace(PTRACE_SETREGS, thread_, 0, &r);
}

size_t Tracee::cycle_counter_bytes() const {
  uint8_t code[3] = {};
  read(registers_.rip, code, sizeof code);
  return code[0] != 0x0f ? 0 : code[1] == 0x31 ? 2 : code[1] == 0x01 && code[2] == 0xf9 ? 3 : 0;
}

void Tracee::answer_cycle_counter(uint64_t cycles) {
  const size_t bytes = cycle_counter_bytes();
  registers_.rax = cycles & UINT32_MAX;
  registers_.rdx = cycles >> 32;
  if (bytes == 3) registers_.rcx = 0;  // RDTSCP also tells the processor
  registers_.rip += bytes;
  ::ptrace(PTRACE_SETREGS, thread_, 0, &registers_);
}

// False: the next instruction is not CPUID. Hides the instructions that give random numbers, and the number of the
// processor.
bool Tracee::answer_cpuid() {
  constexpr uint16_t kCpuidInstruction = 0xa20f;
  if (uint16_t code = 0; !read(registers_.rip, &code, sizeof code) || code != kCpuidInstruction) return false;
  const auto leaf = static_cast<uint32_t>(registers_.rax), subleaf = static_cast<uint32_t>(registers_.rcx);
  uint32_t a = 0, b = 0, c = 0, d = 0;
  __cpuid_count(leaf, subleaf, a, b, c, d);
  if (leaf == 1) b &= 0x00ff'ffff, c &= ~uint32_t{bit_RDRND};
  if (leaf == 7 && subleaf == 0) b &= ~uint32_t{bit_RDSEED}, c &= ~uint32_t{bit_RDPID};
  if (leaf == 0xb || leaf == 0x1f) d = 0;
  registers_.rax = a, registers_.rbx = b, registers_.rcx = c, registers_.rdx = d;
  registers_.rip += sizeof kCpuidInstruction;
  ::ptrace(PTRACE_SETREGS, thread_, 0, &registers_);
  return true;
}

// Before the first instruction of a program: puts a SYSCALL instruction there for the time of the call.
int64_t Tracee::execute_at_entry(long number, const Arguments& arguments) {
  constexpr long kSyscallInstruction = 0x050f;
  const long code = ::ptrace(PTRACE_PEEKTEXT, thread_, registers_.rip, 0);
  if (::ptrace(PTRACE_POKETEXT, thread_, registers_.rip, kSyscallInstruction) != 0) return -errno;
  executed_ = true;
  registers_.rip += 2;
  const int64_t result = execute(number, arguments);
  registers_.rip -= 2;
  ::ptrace(PTRACE_POKETEXT, thread_, registers_.rip, code);
  answer(0);
  return result;
}

// The stack has argc, the arguments, 0, the environment, 0, and the auxiliary vector (System V ABI, figure 3.9).
std::optional<uint64_t> Tracee::prepare_program(std::string_view random) {
  constexpr uint64_t kSegmentOf64Bits = 0x33;
  if (registers_.cs != kSegmentOf64Bits) return {};
  step(PTRACE_SYSCALL);                                   // to the end of execve()
  execute_at_entry(SYS_arch_prctl, {ARCH_SET_CPUID, 0});  // CPUID raises SIGSEGV from now on, if the processor can
  const auto vdso = static_cast<uint64_t>(
      execute_at_entry(SYS_mmap, {0, 2 * kVdsoPage, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS}));
  const bool has_vdso = write(vdso, vdso_image().data(), kVdsoPage);
  const Elf64_auxv_t replaced = has_vdso ? Elf64_auxv_t{AT_SYSINFO_EHDR, {vdso}} : Elf64_auxv_t{AT_IGNORE, {0}};
  uint64_t at = registers_.rsp + 8;
  for (uint64_t zeros = 0, word = 0; zeros < 2 && read(at, &word, 8); at += 8) zeros += word == 0;
  for (Elf64_auxv_t entry{}; read(at, &entry, sizeof entry) && entry.a_type != AT_NULL; at += sizeof entry) {
    if (entry.a_type == AT_SYSINFO_EHDR) write(at, &replaced, sizeof replaced);
    if (entry.a_type == AT_RANDOM) write(entry.a_un.a_val, random.data(), random.size());
  }
  return has_vdso ? vdso + kVdsoPage : 0;
}

bool Tracee::read(uint64_t address, void* into, size_t bytes) const {
  const iovec here{into, bytes}, there{reinterpret_cast<void*>(address), bytes};
  return bytes == 0 || (!ended_ && ::process_vm_readv(thread_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(bytes));
}

bool Tracee::write(uint64_t address, const void* from, size_t bytes) const {
  const iovec here{const_cast<void*>(from), bytes}, there{reinterpret_cast<void*>(address), bytes};
  return bytes == 0 || (!ended_ && ::process_vm_writev(thread_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(bytes));
}

}  // namespace mneme::sim::guest
