#include "sim/guest/host/tracee.h"

#include <asm/prctl.h>
#include <cpuid.h>
#include <elf.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>

#include <cerrno>
#include <cstdlib>
#include <memory>

#include "core/base/hash.h"
#include "sim/guest/host/vdso.h"

namespace mneme::sim::guest {

namespace {

constexpr long kSyscallInstruction = 0x050f;
constexpr uint8_t kHaltInstruction = 0xf4;       // raises SIGSEGV
constexpr int kAtCallBoundary = SIGTRAP | 0x80;  // the signal of a stop after PTRACE_SYSCALL

// Leaves out the flags, the stack pointer and the segments, which take longer to set.
void set_registers(pid_t thread, user_regs_struct& registers) {
  const iovec first{&registers, offsetof(user_regs_struct, cs)};
  ::ptrace(PTRACE_SETREGSET, thread, NT_PRSTATUS, &first);
}

}  // namespace

bool Tracee::step(int request, int signal) {
  if (ended_) return false;
  ::ptrace(static_cast<__ptrace_request>(request), thread_, 0, signal);
  status_ = process_ == 0 ? tracer_.wait_among_all(thread_) : tracer_.wait(process_, thread_, request == PTRACE_CONT);
  ended_ = !WIFSTOPPED(status_);
  return !ended_;
}

std::optional<Stop> Tracee::examine_stop() {
  if (ended_) return Stop::kEnded;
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
      return tracer_.busy_ms() > 0 ? std::optional(Stop::kBusy) : std::nullopt;  // or only the news of a SIGCONT
    default:
      if (WSTOPSIG(status_) == kAtCallBoundary) return {};
      if (WSTOPSIG(status_) == SIGTRAP && signal().si_code == TRAP_HWBKPT) return Stop::kBreakpoint;
      if (WSTOPSIG(status_) == SIGSEGV && cycle_counter_bytes() > 0) return Stop::kCycleCounter;
      if (WSTOPSIG(status_) == SIGSEGV && trapped_random_instruction()) return Stop::kRandomNumber;
      return WSTOPSIG(status_) == SIGSEGV && answer_cpuid() ? std::nullopt : std::optional(Stop::kSignal);
  }
}

Stop Tracee::resume() {
  executed_ = false;
  for (int signal = stop_ == Stop::kSignal ? WSTOPSIG(status_) : 0;; signal = 0) {
    step(PTRACE_CONT, signal);
    if (const std::optional<Stop> stop = examine_stop()) return stop_ = *stop;
  }
}

std::optional<Stop> Tracee::step_instruction() {
  constexpr std::string_view kAboutTraps = "\x9c\x9d\xcc";  // PUSHF, POPF, INT3
  const auto result = static_cast<int64_t>(registers_.rax);
  const bool restarts_call = number() >= 0 && is_restart(result);
  const auto code = static_cast<uint16_t>(::ptrace(PTRACE_PEEKTEXT, thread_, registers_.rip, 0));
  if (restarts_call || kAboutTraps.contains(static_cast<char>(code))) return Stop::kBusy;
  if (code == kSyscallInstruction) {
    if (step(PTRACE_SYSCALL) && WSTOPSIG(status_) == kAtCallBoundary) step(PTRACE_SYSCALL);
  } else {
    // If SIGTRAP were blocked, Linux would unblock it for good and remove its handler.
    const uint64_t blocked = blocked_signals(), others = blocked & ~(uint64_t{1} << (SIGTRAP - 1));
    if (others != blocked) block_signals(others);
    step(PTRACE_SINGLESTEP);
    if (others != blocked) block_signals(blocked);
  }
  // The signal of an INT3 may have been pending when the watchdog interrupted the thread.
  const std::optional<Stop> stop = examine_stop();
  if (!stop || (stop == Stop::kSignal && WSTOPSIG(status_) == SIGTRAP && signal().si_code != SI_KERNEL)) return {};
  return stop_ = *stop;
}

bool Tracee::undo_trap() {
  if (WSTOPSIG(status_) != SIGTRAP || signal().si_code != SI_KERNEL) return false;
  --registers_.rip;
  set_registers(thread_, registers_);
  stop_ = Stop::kBreakpoint;
  return true;
}

Tracee::Place Tracee::place() const {
  constexpr uint64_t kFlagsOfProgram = 0xcd5;  // arithmetic and direction
  struct {
    user_regs_struct general;
    user_fpregs_struct vector;
  } all{registers_, {}};
  ::ptrace(PTRACE_GETFPREGS, thread_, 0, &all.vector);
  all.general.orig_rax = 0;
  all.general.eflags &= kFlagsOfProgram;
  all.vector.rip = all.vector.rdp = all.vector.fop = 0;  // some processors lose these at a context switch
  return {registers_.rip, registers_.rsp,
          xxh3({reinterpret_cast<const char*>(&all), sizeof all - sizeof all.vector.padding})};
}

// Debug registers, unlike INT3, also work for code that is loaded or compiled later.
bool Tracee::set_breakpoints(std::span<const uint64_t> addresses) const {
  constexpr size_t kControl = 7;  // its bit 2n enables register n
  const auto set = [this](size_t debug_register, uint64_t value) {
    return ::ptrace(PTRACE_POKEUSER, thread_, offsetof(user, u_debugreg) + 8 * debug_register, value) == 0;
  };
  uint64_t enabled = 0;
  for (size_t i = 0; i < addresses.size(); ++i) {
    if (!set(i, addresses[i])) return false;
    enabled |= uint64_t{1} << 2 * i;
  }
  return set(kControl, enabled);
}

std::vector<siginfo_t> Tracee::queued_signals(bool of_process) const {
  constexpr int32_t kAtOnce = 8;
  std::vector<siginfo_t> all;
  siginfo_t some[kAtOnce];
  while (!ended_) {  // a short answer is not the last one if the watchdog has interrupted it
    const __ptrace_peeksiginfo_args wanted{all.size(), of_process ? uint32_t{PTRACE_PEEKSIGINFO_SHARED} : 0, kAtOnce};
    const long got = ::ptrace(PTRACE_PEEKSIGINFO, thread_, &wanted, some);
    if (got <= 0) break;
    all.insert(all.end(), some, some + got);
  }
  return all;
}

uint64_t Tracee::blocked_signals() const {
  uint64_t set = 0;
  ::ptrace(PTRACE_GETSIGMASK, thread_, sizeof set, &set);
  return set;
}

void Tracee::block_signals(uint64_t set) const { ::ptrace(PTRACE_SETSIGMASK, thread_, sizeof set, &set); }

siginfo_t Tracee::signal() const {
  siginfo_t info{};
  ::ptrace(PTRACE_GETSIGINFO, thread_, 0, &info);
  return info;
}

void Tracee::set_signal(const siginfo_t& info) const { ::ptrace(PTRACE_SETSIGINFO, thread_, 0, &info); }

pid_t Tracee::child() {
  unsigned long id = 0;
  ::ptrace(PTRACE_GETEVENTMSG, thread_, 0, &id);
  tracer_.wait_among_all(static_cast<pid_t>(id));
  return static_cast<pid_t>(id);
}

// A killed thread leaves its stop at once, so requests fail.
bool Tracee::reap_if_killed() {
  unsigned long ignored = 0;
  if (ended_ || ::ptrace(PTRACE_GETEVENTMSG, thread_, 0, &ignored) == 0) return ended_;
  status_ = tracer_.wait_among_all(thread_);
  return ended_ = true;
}

Arguments Tracee::arguments() const {
  return {registers_.rdi, registers_.rsi, registers_.rdx, registers_.r10, registers_.r8, registers_.r9};
}

int64_t Tracee::execute(long number, const Arguments& a) {
  if (ended_) return -ESRCH;
  tracer_.begin_time_slice();
  user_regs_struct r = registers_;
  r.orig_rax = static_cast<uint64_t>(number);
  r.rdi = a[0], r.rsi = a[1], r.rdx = a[2], r.r10 = a[3], r.r8 = a[4], r.r9 = a[5];
  if (executed_) {
    r.rip -= 2;  // to the SYSCALL instruction
    r.rax = r.orig_rax;
  }
  set_registers(thread_, r);
  if (executed_) {  // no signal handler may run on the way into the call
    const uint64_t mask = blocked_signals();
    block_signals(~uint64_t{0});
    while (step(PTRACE_SYSCALL) && status_ >> 16 == PTRACE_EVENT_STOP) {  // SIGCONT causes this stop, even if blocked
    }
    block_signals(mask);
  }
  executed_ = true;
  while (step(PTRACE_SYSCALL))
    if (status_ >> 16 == 0) return ::ptrace(PTRACE_PEEKUSER, thread_, offsetof(user_regs_struct, rax), 0);
  return -ESRCH;
}

std::expected<Tracee, int64_t> Tracee::replace(Tracee& main) {
  if (ended_) return std::unexpected(-ESRCH);
  executed_ = true;
  ::ptrace(PTRACE_SYSCALL, thread_, 0, 0);
  const auto [id, status] = tracer_.wait_for_exec(process_, thread_);
  if (id == thread_) {
    status_ = status;
    ended_ = !WIFSTOPPED(status);
    return std::unexpected(ended_ ? -ESRCH : ::ptrace(PTRACE_PEEKUSER, thread_, offsetof(user_regs_struct, rax), 0));
  }
  ended_ = main.ended_ = true;
  status_ = main.status_ = 0;
  Tracee next(tracer_, process_, process_);
  next.status_ = status;
  next.ended_ = !WIFSTOPPED(status);
  next.stop_ = next.examine_stop().value_or(Stop::kExec);
  return next;
}

void Tracee::answer(int64_t result) {
  // Linux repeats a call only if it still finds the call's number, which skipping the call would overwrite.
  if (result == kInterrupted && !executed_) execute(SYS_getpid, {});
  if (ended_) return;
  user_regs_struct r = registers_;
  r.rax = static_cast<uint64_t>(result);
  if (!executed_) r.orig_rax = ~uint64_t{0};
  set_registers(thread_, r);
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
  set_registers(thread_, registers_);
}

void Tracee::trap_random_instruction(uint64_t address) const {
  const uint64_t word = address & ~uint64_t{7}, shift = address % 8 * 8;
  const auto code = static_cast<uint64_t>(::ptrace(PTRACE_PEEKTEXT, thread_, word, 0));
  ::ptrace(PTRACE_POKETEXT, thread_, word, (code & ~(uint64_t{0xff} << shift)) | uint64_t{kHaltInstruction} << shift);
}

// The encoding is [66] [REX] 0f c7 ModRM, in which HLT has replaced 0f.
std::optional<Tracee::RandomInstruction> Tracee::trapped_random_instruction() const {
  uint8_t code[5] = {};
  read(registers_.rip, code, sizeof code);
  RandomInstruction found;
  const uint8_t* at = code;
  if (*at == 0x66) ++at, found.mask = UINT16_MAX;
  if (*at >> 4 == 4) {
    if (*at & 8) found.mask = UINT64_MAX;
    found.target = *at++ & 1 ? 8 : 0;
  }
  if (at[0] != kHaltInstruction || at[1] != 0xc7 || at[2] < 0xf0) return {};
  found.target += at[2] & 7;
  found.bytes += static_cast<size_t>(at - code);
  return found;
}

void Tracee::answer_random_number(uint64_t number) {
  constexpr uint64_t kCarryFlag = 1, kArithmeticFlags = 0x8d5;
  const std::optional<RandomInstruction> instruction = trapped_random_instruction();
  if (!instruction) return;  // the thread has ended
  user_regs_struct& r = registers_;
  auto& target = *std::array{&r.rax, &r.rcx, &r.rdx, &r.rbx, &r.rsp, &r.rbp, &r.rsi, &r.rdi,
                             &r.r8,  &r.r9,  &r.r10, &r.r11, &r.r12, &r.r13, &r.r14, &r.r15}[instruction->target];
  target = (instruction->mask == UINT16_MAX ? target & ~instruction->mask : 0) | (number & instruction->mask);
  r.eflags = (r.eflags & ~kArithmeticFlags) | kCarryFlag;
  r.rip += instruction->bytes;
  ::ptrace(PTRACE_SETREGS, thread_, 0, &r);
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
  set_registers(thread_, registers_);
  return true;
}

// Before the first instruction of a program: puts a SYSCALL instruction there for the time of the call.
int64_t Tracee::execute_at_entry(long number, const Arguments& arguments) {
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

// Returns the address; 0: Linux refuses the descriptor or the memory, so the program has no vdso.
uint64_t Tracee::map_vdso() {
  const OnStack path(*this, std::to_array(kVdsoPath));
  const int64_t opened = execute_at_entry(SYS_open, {path.address(), O_RDWR});
  if (opened < 0) return 0;
  const auto fd = static_cast<uint64_t>(opened);
  const int64_t address =
      execute_at_entry(SYS_mmap, {0, 2 * kVdsoPage, PROT_READ | PROT_WRITE | PROT_EXEC, MAP_SHARED, fd});
  execute_at_entry(SYS_close, {fd});
  return address < 0 ? 0 : static_cast<uint64_t>(address);
}

// The stack has argc, the arguments, 0, the environment, 0, and the auxiliary vector (System V ABI, figure 3.9).
bool Tracee::prepare_program(std::string_view random) {
  constexpr uint64_t kSegmentOf64Bits = 0x33;
  if (registers_.cs != kSegmentOf64Bits) return false;
  step(PTRACE_SYSCALL);                                   // to the end of execve()
  execute_at_entry(SYS_arch_prctl, {ARCH_SET_CPUID, 0});  // CPUID raises SIGSEGV from now on, if the processor can
  const uint64_t vdso = map_vdso();
  const Elf64_auxv_t replaced = vdso != 0 ? Elf64_auxv_t{AT_SYSINFO_EHDR, {vdso}} : Elf64_auxv_t{AT_IGNORE, {0}};
  uint64_t at = registers_.rsp + 8;
  for (uint64_t zeros = 0, word = 0; zeros < 2 && read(at, &word, 8); at += 8) zeros += word == 0;
  for (Elf64_auxv_t entry{}; read(at, &entry, sizeof entry) && entry.a_type != AT_NULL; at += sizeof entry) {
    if (entry.a_type == AT_SYSINFO_EHDR) write(at, &replaced, sizeof replaced);
    if (entry.a_type == AT_RANDOM) write(entry.a_un.a_val, random.data(), random.size());
  }
  return true;
}

bool Tracee::read(uint64_t address, void* into, size_t bytes) const {
  const iovec here{into, bytes}, there{reinterpret_cast<void*>(address), bytes};
  return bytes == 0 || (!ended_ && ::process_vm_readv(thread_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(bytes));
}

bool Tracee::write(uint64_t address, const void* from, size_t bytes) const {
  const iovec here{const_cast<void*>(from), bytes}, there{reinterpret_cast<void*>(address), bytes};
  return bytes == 0 || (!ended_ && ::process_vm_writev(thread_, &here, 1, &there, 1, 0) == static_cast<ssize_t>(bytes));
}

std::string name_of_call(long number) {
  const std::unique_ptr<char, void (*)(void*)> name(
      ::seccomp_syscall_resolve_num_arch(SCMP_ARCH_NATIVE, static_cast<int>(number)), std::free);
  return name ? name.get() : fmt::format("system_call_{}", number);
}

}  // namespace mneme::sim::guest
