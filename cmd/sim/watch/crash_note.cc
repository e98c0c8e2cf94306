#include "cmd/sim/watch/crash_note.h"

#include <cxxabi.h>
#include <dlfcn.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <typeinfo>
#include <utility>

#include "core/base/check.h"
#include "sim/world/machine.h"

namespace mneme::cmd {

// Null in a program without sanitizers.
[[gnu::weak]] void on_sanitizer_report(void (*callback)()) asm("__sanitizer_set_death_callback");
// Every `throw` calls this function of the C++ ABI. Weak, so that a definition in the user's program wins.
[[gnu::weak, noreturn]] void throw_exception(void* object, std::type_info* type,
                                             void (*destroy)(void*)) asm("__cxa_throw");

namespace {

constexpr uintptr_t kNullPageBytes = 4096;
constexpr size_t kHandlerStackBytes = size_t{256} * 1024;
constexpr size_t kKeptThrows = 16;
constexpr std::string_view kCatch2Failure = "N5Catch20TestFailureExceptionE";

// A stack is unwound by the time that its exception proves uncaught, so each throw records the stack beforehand.
struct RecordedThrow {
  const std::type_info* type = nullptr;
  const fiber::Fiber* fiber = nullptr;
  Backtrace stack;
};

SharedCrashNote own_note;
thread_local bool is_watched_thread = false;
sim::World* watched_world = nullptr;  // dangles after the run
std::array<struct sigaction, NSIG> replaced_actions;
std::array<RecordedThrow, kKeptThrows> recent_throws;  // The latest throw comes first. Omits fiber::Cancelled.
const std::type_info* last_thrown = nullptr;
std::atomic<bool> ends_at_cancelled = false;

// Only the first call counts, because one cause leads to the next: std::terminate() to abort(), for example.
void fill_note(CrashCause cause, const void* from = nullptr) {
  CrashNote& note = *own_note;
  if (note.cause != CrashCause::kUnknown) return;
  note.cause = cause;
  if (running_world()) {
    const fiber::Fiber& fiber = *fiber::Scheduler::current_on_thread();
    const sim::RunTrace& trace = watched_world->trace();
    note.at = watched_world->now();
    note.events = trace.event_count();
    note.trace_hash = trace.hash();
    note.faults = trace.struck().size();
    note.fiber.append(fiber.name());
    if (fiber.actor() != 0) note.machine.append(watched_world->machine(fiber.actor()).name());
    for (const std::string& fault : trace.struck()) {
      note.struck.append(fault);
      note.struck.append("\n");
    }
  }
  note.stack.record(from);
}

// After a call through a null pointer, the unwinder finds no code at which to begin. Resets the registers to the
// caller.
void undo_null_call([[maybe_unused]] mcontext_t& machine) {
#ifdef __x86_64__
  if (machine.gregs[REG_RIP] != 0) return;
  machine.gregs[REG_RIP] = *std::bit_cast<const greg_t*>(machine.gregs[REG_RSP]) - 1;
  machine.gregs[REG_RSP] += sizeof(greg_t);
#endif
}

void on_fatal_signal(int signal, siginfo_t* info, void* context) {
  // A faulting instruction is repeated when the handler returns, and then reaches the handler that was replaced.
  const bool repeats = info->si_code > 0 && signal != SIGTRAP;
  const bool is_null =
      signal == SIGSEGV && info->si_code == SEGV_MAPERR && reinterpret_cast<uintptr_t>(info->si_addr) < kNullPageBytes;
  mcontext_t& machine = static_cast<ucontext_t*>(context)->uc_mcontext;
  const mcontext_t original = machine;
  undo_null_call(machine);
  fill_note(is_null ? CrashCause::kNullPointer : CrashCause::kSignal);
  machine = original;
  ::sigaction(signal, &replaced_actions[signal], nullptr);
  if (!repeats) ::raise(signal);
}

void note_exception(const std::type_info& type) {
  own_note->exception_type.append(type.name());
  const auto thrown = std::ranges::find_if(recent_throws, [&](const RecordedThrow& one) {
    return one.type == &type && one.fiber == fiber::Scheduler::current_on_thread();
  });
  if (thrown != recent_throws.end()) own_note->stack = thrown->stack;
  try {
    if (std::current_exception()) throw;
  } catch (const std::exception& exception) {
    own_note->exception_text.append(exception.what());
  } catch (...) {
    return;  // other types have no text
  }
}

[[noreturn]] void on_terminate() {
  // In some noexcept functions, GCC calls std::terminate() without making the exception the current one.
  const std::type_info* type = abi::__cxa_current_exception_type();
  if (!type && std::uncaught_exceptions() > 0) type = last_thrown;
  if (type) {
    fill_note(*type == typeid(fiber::Cancelled) ? CrashCause::kEscapedCancelled : CrashCause::kException,
              __builtin_return_address(0));
    note_exception(*type);
  }
  std::abort();
}

void on_throw(const std::type_info& type, const void* from) {
  last_thrown = &type;
  if (type == typeid(fiber::Cancelled)) {
    if (ends_at_cancelled) end_as_hung(CrashCause::kIgnoresCancel, from);
    return;
  }
  // The test's own process never sees the failures that this process counts, so no catch (...) may hide the exception.
  if (type.name() == kCatch2Failure) {
    fill_note(CrashCause::kCatch2Assertion, from);
    std::fflush(stdout);
    std::abort();
  }
  std::shift_right(recent_throws.begin(), recent_throws.end(), 1);
  recent_throws.front().type = &type;
  recent_throws.front().fiber = fiber::Scheduler::current_on_thread();
  recent_throws.front().stack.record(from);
}

}  // namespace

void throw_exception(void* object, std::type_info* type, void (*destroy)(void*)) {
  static const auto original = reinterpret_cast<decltype(&throw_exception)>(::dlsym(RTLD_NEXT, "__cxa_throw"));
  if (is_watched_thread) on_throw(*type, __builtin_return_address(0));
  original(object, type, destroy);
  std::unreachable();
}

SharedCrashNote make_crash_note() {
  void* memory = ::mmap(nullptr, sizeof(CrashNote), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  CHECK(memory != MAP_FAILED);
  return {new (memory) CrashNote, [](CrashNote* note) { ::munmap(note, sizeof(CrashNote)); }};
}

void note_crashes_in(SharedCrashNote note) {
  own_note = std::move(note);
  if (is_watched_thread) return;  // a branch inherits the handlers of its run
  is_watched_thread = true;
  static std::array<std::byte, kHandlerStackBytes> stack;  // The fiber's own stack may be full.
  const stack_t alternative{.ss_sp = stack.data(), .ss_flags = 0, .ss_size = stack.size()};
  ::sigaltstack(&alternative, nullptr);
  struct sigaction action = {};
  action.sa_sigaction = on_fatal_signal;
  action.sa_flags = SA_SIGINFO | SA_ONSTACK;
  ::sigfillset(&action.sa_mask);
  for (const int signal : kCrashSignals) ::sigaction(signal, &action, &replaced_actions[signal]);
  std::set_terminate(on_terminate);
  std::atexit([] { fill_note(CrashCause::kExit, __builtin_return_address(0)); });
  if (on_sanitizer_report) on_sanitizer_report([] { fill_note(CrashCause::kSanitizer); });
}

sim::RunHooks watched(sim::RunHooks hooks) {
  hooks.begins = [others = std::move(hooks.begins)](sim::World& world, const sim::Inspector& inspector) {
    watched_world = &world;
    if (others) others(world, inspector);
  };
  return hooks;
}

const sim::World* running_world() { return fiber::Scheduler::current_on_thread() ? watched_world : nullptr; }

void note_ended_stall(Duration length) { own_note->longest_stall = std::max(own_note->longest_stall, length); }

void end_as_hung(CrashCause cause, const void* from) {
  fill_note(cause, from);
  std::signal(SIGALRM, SIG_DFL);
  sigset_t none;
  ::sigemptyset(&none);
  ::raise(SIGALRM);
  ::sigprocmask(SIG_SETMASK, &none, nullptr);
  std::abort();
}

void end_at_next_cancelled() { ends_at_cancelled = true; }

}  // namespace mneme::cmd
