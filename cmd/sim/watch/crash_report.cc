#include "cmd/sim/watch/crash_report.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <algorithm>
#include <boost/core/demangle.hpp>
#include <cstring>
#include <optional>
#include <span>

#include "cmd/sim/watch/watchdog.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxShownFrames = 14;
constexpr size_t kLongestFunctionName = 150;
constexpr size_t kMaxOutputLines = 18;
constexpr size_t kMaxOutputBytes = 6000;

bool shows_stacks = true;

bool has_any_of(std::string_view text, std::initializer_list<std::string_view> parts) {
  return std::ranges::any_of(parts, [&](std::string_view part) { return text.contains(part); });
}

std::string what_ended_it(const CrashNote& note, int status) {
  if (note.is_stall()) return "virtual time stands still";
  if (note.cause == CrashCause::kSanitizer) return "a sanitizer has found an error";
  if (note.cause == CrashCause::kCatch2Assertion) return "an assertion of Catch2 failed";
  if (note.cause == CrashCause::kEscapedCancelled) return "fiber::Cancelled left a destructor or a noexcept function";
  if (note.cause == CrashCause::kException) {
    const std::string type(note.exception_type.view());
    const std::string_view text = note.exception_text.view();
    return fmt::format("uncaught exception {}{}{}", boost::core::demangle(type.c_str()), text.empty() ? "" : ": ",
                       text);
  }
  if (!WIFSIGNALED(status)) return fmt::format("the process ended with exit code {}", WEXITSTATUS(status));
  if (WTERMSIG(status) == SIGALRM) return "the run takes too long; a larger --hang-after gives it more time";
  return fmt::format("the process ended by signal {} ({})", WTERMSIG(status), ::strsignal(WTERMSIG(status)));
}

// Returns an empty view if the summary says all that is known.
std::string_view likely_cause(CrashCause cause, const std::vector<StackFrame>& frames) {
  const auto takes_lock = [](const StackFrame& frame) {
    return has_any_of(frame.function, {"pthread_mutex_", "pthread_rwlock_", "pthread_once", "__cxa_guard_acquire"});
  };
  switch (cause) {
    case CrashCause::kNullPointer: return "a null pointer";
    case CrashCause::kExit:
      return "a call of exit(), which ends all machines; return an error from the program instead";
    case CrashCause::kEscapedCancelled:
      return "the fiber was cancelled while a destructor waited; put a fiber::Shield in that destructor";
    case CrashCause::kBlocked:
      if (std::ranges::any_of(frames, takes_lock))
        return "another fiber holds this std::mutex or similar lock across a sleep or I/O, and all fibers share one "
               "thread; use fiber::Mutex";
      return "a call that blocks the thread of all fibers; wait with fiber::Condition, and use Env for sleeps and I/O";
    case CrashCause::kIgnoresCancel:
      return "catch (...) swallows fiber::Cancelled in a loop; throw it again, because it stops the fiber at a "
             "deadline, a crash and the end of the run";
    case CrashCause::kNeverSuspends:
      return "a busy wait or an endless loop; no other fiber runs and no clock advances until this one sleeps or waits";
    case CrashCause::kNeverWaitsForTime:
      return "a busy wait that only yields or sleeps for no time; no clock advances until all fibers sleep or wait";
    default: return "";
  }
}

// Removes all pairs of these brackets with their contents, unless they are unbalanced, as in "operator<".
std::string without_brackets(const std::string& text, char open, char close) {
  std::string outside;
  int depth = 0;
  for (const char c : text) {
    depth += c == open;
    if (depth == 0) outside += c;
    depth -= c == close;
  }
  return depth == 0 ? outside : text;
}

// Leaves out parameters and other noise: "Log::run(int)::{lambda()#1}::operator()() const" becomes
// "Log::run::{lambda#1}".
std::string without_parameters(std::string function) {
  for (const std::string_view noise : {"(anonymous namespace)::", "::operator()", " const"})
    for (size_t at = function.find(noise); at != function.npos; at = function.find(noise))
      function.erase(at, noise.size());
  return without_brackets(function.substr(0, function.find(" [clone")), '(', ')');
}

// Returns the name to show for a frame, or nullopt if the frame only passes a call on.
std::optional<std::string> short_name(const StackFrame& frame) {
  const std::string function = without_parameters(frame.function);
  std::string name = without_brackets(function, '<', '>');
  name.erase(0, name.rfind(' ', name.find("operator")) + 1);  // Drop the return type.
  const bool in_runtime = has_any_of(frame.place, {"libc.so", "libstdc++.so", "libgcc_s.so"});
  if (in_runtime && (name.empty() || has_any_of(name, {"gsignal", "_Unwind_", "__gxx_"}))) return {};
  if (has_any_of(frame.place, {"invoke.h:", "std_function.h:", "mofunc_impl.h:", "gthr-default.h:"})) return {};
  if (!has_any_of(name, {"std::__invoke", "std::_Function_handler", "std::function::", "std::move_only_function::",
                         "fiber::Scope::call", "fiber::Scope::start", "fiber::with_"}))
    return name;
  // Without debug information, a lambda that was inlined shows only among the template arguments of its caller.
  const size_t lambda = function.find("::{lambda");
  if (frame.place.contains(':') || lambda == function.npos) return {};
  const size_t begin = function.find_last_of("<> ", lambda) + 1;
  return function.substr(begin, function.find_first_of(",>&", lambda) - begin);
}

// Formats the stack, without the simulator's own calls that lead to the program.
std::string stack_in_words(std::span<const StackFrame> frames) {
  std::string text;
  std::string previous;
  size_t shown = 0;
  for (const StackFrame& frame : frames) {
    const std::optional<std::string> name = short_name(frame);
    if (!name || (*name == previous && name->contains("{lambda"))) continue;
    if (shown > 0 && has_any_of(*name, {"Machine::run_process", "Scheduler::run_entry", "SystemRun::"})) break;
    if (++shown > kMaxShownFrames) return text + "  ...\n";
    text += fmt::format("  {:<22}  {:.{}}\n", frame.place, *name, kLongestFunctionName);
    previous = *name;
  }
  return text;
}

// Returns a sanitizer's report, which begins with its finding, or an empty view if the output has none.
std::string_view sanitizer_report(std::string_view output) {
  const size_t finding = std::min(output.find("==ERROR: "), output.find(": runtime error: "));
  return finding == output.npos ? "" : output.substr(output.rfind('\n', finding) + 1, kMaxOutputBytes);
}

std::string_view end_of_output(std::string_view output) {
  // glog's stack trace would push its message out of the lines that are shown.
  output = output.substr(0, output.find("*** Check failure stack trace"));
  output.remove_prefix(output.size() - std::min(output.size(), kMaxOutputBytes));
  for (auto lines = static_cast<size_t>(std::ranges::count(output, '\n')); lines > kMaxOutputLines; --lines)
    output.remove_prefix(output.find('\n') + 1);
  return output;
}

std::string details_of_crash(const CrashNote& note, std::string_view output) {
  const bool may_be_sanitizer = note.cause <= CrashCause::kSanitizer;
  if (const std::string_view report = sanitizer_report(output); may_be_sanitizer && !report.empty())
    return std::string(report);
  std::string text(end_of_output(output));
  if (!text.empty() && !text.ends_with('\n')) text += '\n';
  const std::vector<StackFrame> frames = frames_of(shows_stacks ? note.stack : Backtrace());
  if (const std::string_view cause = likely_cause(note.cause, frames); !cause.empty())
    text += fmt::format("likely cause: {}\n", cause);
  if (note.is_stall())
    text += fmt::format("if the code is only slow, raise --hang-after from {}\n", format_seconds(hang_limit().count()));
  // The watchdog interrupts a busy wait at a random place in the scheduler, so omit the frames inside the scheduler.
  auto first = std::ranges::find_if(frames, [](const StackFrame& frame) {
    return has_any_of(frame.function, {"Scheduler::yield(", "Scheduler::park("});
  });
  if (first == frames.end() || note.cause != CrashCause::kNeverWaitsForTime) first = frames.begin();
  if (!frames.empty()) text += "stack:\n" + stack_in_words({first, frames.end()});
  return text;
}

// Returns "s1, fiber 'log', at 3.077 s", or an empty string if the place is unknown.
std::string place_of_crash(const CrashNote& note) {
  if (note.at < 0) return note.cause == CrashCause::kUnknown ? "" : "outside all machines";
  return fmt::format("{}, fiber '{}', at {}", note.machine.view().empty() ? "the world" : note.machine.view(),
                     note.fiber.view(), format_seconds(note.at));
}

}  // namespace

sim::RunResult describe_crash(const CrashNote& note, int status, std::string_view output) {
  const bool hangs = note.is_stall() || (WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM);
  sim::RunResult result{.verdict = sim::RunVerdict::kFailed,
                        .property = hangs ? "hang" : "crash",
                        .summary = what_ended_it(note, status),
                        .details = details_of_crash(note, output),
                        .events = note.events,
                        .faults = note.faults,
                        // Real time decides in which event a hang ends, and at which time a run that is too long does.
                        .found_at = hangs && !note.is_stall() ? -1 : note.at,
                        .virtual_ns = std::max<int64_t>(note.at, 0),
                        .trace_hash = hangs ? 0 : note.trace_hash};
  for (std::string_view rest = note.struck.view(); rest.contains('\n'); rest.remove_prefix(rest.find('\n') + 1))
    result.struck.emplace_back(rest.substr(0, rest.find('\n')));

  const std::string place = place_of_crash(note);
  if (const size_t check = output.rfind("CHECK failed"); check != output.npos && !hangs) {
    result.property = "check";
    result.summary = output.substr(check, std::min(output.find('\n', check) - check, kMaxOutputBytes));
    if (!place.empty()) result.details = place + "\n" + result.details;
  } else if (!place.empty()) {
    result.summary = place + ": " + result.summary;
  }
  return result;
}

bool is_crash(const sim::RunResult& result) {
  return result.property == "check" || result.property == "crash" || result.property == "hang";
}

void omit_stacks() { shows_stacks = false; }

}  // namespace mneme::cmd
