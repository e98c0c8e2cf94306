// What the process of a run records when it crashes or hangs, in memory that it shares with its parent.
//
//   const SharedCrashNote note = make_crash_note();
//   if (fork() == 0) {
//     note_crashes_in(*note);
//     system.run(recipe, watched(hooks));
//   }
//   ...                                       // the child ends without a result
//   describe_crash(*note, status, output);    // crash_report.h
//
// The child may have a damaged heap or hold any lock, so it only copies bytes. The parent turns them into a report.
#pragma once

#include <array>
#include <csignal>
#include <memory>
#include <string_view>

#include "cmd/sim/watch/backtrace.h"
#include "sim/run/run.h"

namespace mneme::cmd {

// Text without an allocation. Drops what does not fit.
template <size_t kCapacity>
class FixedText {
 public:
  void append(std::string_view text) { size_ += text.copy(bytes_.data() + size_, kCapacity - size_); }
  std::string_view view() const { return {bytes_.data(), size_}; }

 private:
  size_t size_ = 0;
  std::array<char, kCapacity> bytes_;  // not initialised, so unused pages cost nothing
};

inline constexpr std::array kCrashSignals = {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT};

enum class CrashCause : uint8_t {
  kUnknown,  // the note is empty, as after SIGKILL
  kSignal,
  kNullPointer,
  kExit,
  kSanitizer,
  kException,         // An exception that nothing has caught.
  kEscapedCancelled,  // fiber::Cancelled has left a destructor
  kCatch2Assertion,
  // In the remaining cases, virtual time stands still (watchdog.h).
  kBlocked,           // The fiber sleeps in the kernel.
  kIgnoresCancel,     // The fiber keeps running although it is cancelled.
  kNeverSuspends,     // The fiber runs without suspending.
  kNeverWaitsForTime  // The fiber suspends again and again, but virtual time never advances.
};

struct CrashNote {
  bool is_stall() const { return cause >= CrashCause::kBlocked; }

  CrashCause cause = CrashCause::kUnknown;
  sim::WorldTime at = -1;  // -1: no fiber was running, so the fields about the world are empty
  uint64_t events = 0;
  uint64_t trace_hash = 0;
  uint64_t faults = 0;
  Duration longest_stall{};  // The longest of the stalls that have ended (watchdog.h).
  FixedText<128> machine;
  FixedText<128> fiber;
  FixedText<512> exception_type;  // mangled
  FixedText<512> exception_text;
  Backtrace stack;
  FixedText<size_t{256} * 1024> struck;  // The lines of RunResult::struck, each followed by a line break.
};

using SharedCrashNote = std::shared_ptr<CrashNote>;
// Returns an empty note that is shared with the processes which are forked from now on.
SharedCrashNote make_crash_note();

// From now on, this process fills in `note` before it ends by a signal, std::terminate(), exit() or a sanitizer.
void note_crashes_in(SharedCrashNote note);
// Adds a hook through which the note and the watchdog find the run's world.
sim::RunHooks watched(sim::RunHooks hooks);

// The watchdog calls the following functions. All may be called in a signal handler.
const sim::World* running_world();  // null while no fiber runs
void note_ended_stall(Duration length);
[[noreturn]] void end_as_hung(CrashCause cause, const void* from = nullptr);  // For `from`, see Backtrace::record().
// Makes the next throw of fiber::Cancelled end the process with kIgnoresCancel, and with the stack of that throw.
void end_at_next_cancelled();

}  // namespace mneme::cmd
