#include "cmd/sim/seed_process.h"

#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "cmd/common/process.h"
#include "cmd/sim/watch/crash_report.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/base/bytes.h"
#include "core/base/check.h"
#include "core/message/codec.h"
#include "sim/run/branching.h"

// Saves the profile of a training build (script/build profiled), which _exit() would drop. Null in other builds.
extern "C" [[gnu::weak]] void __gcov_dump();
// The same for the counts of script/coverage.
extern "C" [[gnu::weak]] int __llvm_profile_write_file();

namespace mneme::cmd {

namespace {

int64_t microseconds(const timeval& t) { return int64_t{t.tv_sec} * 1'000'000 + t.tv_usec; }

// The fields that cross the pipe. RunResult has more than message::kMaxFields, so the codec cannot find them itself.
template <class MaybeConstOutcome>
auto piped_fields(MaybeConstOutcome& outcome) {
  auto& result = outcome.result;
  return std::tie(outcome.number, outcome.seed, outcome.branches, outcome.second, outcome.crashed, outcome.output_lost,
                  outcome.cpu_us, outcome.peak_rss_kib, outcome.longest_stall, result.verdict, result.cut,
                  result.property, result.summary, result.details, result.cause, result.part, result.events,
                  result.operations, result.unknown, result.faults, result.struck, result.found_at, result.virtual_ns,
                  result.trace_hash, result.probes, result.evidence, result.history, result.remarks,
                  result.faults_began, result.files, result.assertions, result.script, result.stalls);
}

template <class... Fields>
bool decode_into(std::string_view frame, std::tuple<Fields&...> fields) {
  auto values = message::decode<std::tuple<Fields...>>(frame);
  if (!values) return false;
  fields = std::move(*values);
  return true;
}

}  // namespace

std::string read_all(int fd) {
  std::string all;
  char chunk[16384];
  for (;;) {
    ssize_t n = ::read(fd, chunk, sizeof chunk);
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) return all;
    all.append(chunk, static_cast<size_t>(n));
  }
}

void write_all(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    ssize_t n = ::write(fd, bytes.data(), bytes.size());
    if (n < 0 && errno == EINTR) continue;
    if (n <= 0) _exit(70);  // the reader has closed the pipe
    bytes.remove_prefix(static_cast<size_t>(n));
  }
}

std::string encode(const SeedOutcome& outcome) {
  std::string frame;
  Writer(frame).blob(message::encode(piped_fields(outcome)));
  return frame;
}

bool decode(std::string_view frame, SeedOutcome& outcome) { return decode_into(frame, piped_fields(outcome)); }

namespace {

// A process that runs one recipe. It reports its own outcome and those of its branches.
struct Child {
  pid_t pid;   // 0: this process is the child
  int out;     // pipe for the outcomes: the parent has the end to read, the child the end to write
  int errors;  // the parent's descriptor of a memory file with the child's stderr
  SharedCrashNote note;
};

// Forks. `silent`: the child's stdout goes to the same memory file as its stderr, which is shown only after a crash.
Child start_child(const sim::SystemKind& system, bool silent) {
  const SharedCrashNote note = make_crash_note();
  int out[2];
  CHECK(::pipe2(out, O_CLOEXEC) == 0);
  const int errors = ::memfd_create("stderr", MFD_CLOEXEC);
  const pid_t parent = ::getpid();
  std::fflush(nullptr);
  const pid_t pid = ::fork();
  CHECK(pid >= 0);
  if (pid == 0) {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() != parent) _exit(70);
    ::close(out[0]);
    ::dup2(errors, STDERR_FILENO);
    if (silent) ::dup2(errors, STDOUT_FILENO);  // stdout may be the pipe of a lane (seed_lanes.h)
    ::close(errors);
    note_crashes_in(note);
    watch_for_stalls(system);
    limit_time_of_run();
    // A run is short, so freed memory stays in the heap; otherwise the kernel would clear the same pages many times.
    ::mallopt(M_MMAP_THRESHOLD, 32 << 20);
    ::mallopt(M_TRIM_THRESHOLD, 1 << 30);
    return {0, out[1], -1, note};
  }
  ::close(out[1]);
  return {pid, out[0], errors, note};
}

// Waits until a child has ended, and returns its own outcome first, then those of its branches.
std::vector<SeedOutcome> finish(const Child& child, uint64_t seed, const sim::Branches& branches) {
  const std::string frames = read_all(child.out);
  ::close(child.out);
  int status = 0;
  rusage usage{};
  while (::wait4(child.pid, &status, 0, &usage) < 0 && errno == EINTR) {
  }
  std::vector<SeedOutcome> outcomes(1);
  bool reported = false;
  int64_t cpu_us = microseconds(usage.ru_utime) + microseconds(usage.ru_stime);  // including its branches
  Reader r(frames);
  for (SeedOutcome outcome; decode(r.blob(), outcome); outcome = {}) {
    cpu_us -= outcome.cpu_us;
    const bool own = outcome.branches == branches;
    reported |= own;
    (own ? outcomes[0] : outcomes.emplace_back()) = std::move(outcome);
  }
  SeedOutcome& own = outcomes[0];
  own.seed = seed;
  own.branches = branches;
  own.cpu_us = cpu_us;
  own.peak_rss_kib = usage.ru_maxrss;
  if (!reported) {
    own.crashed = true;
    own.longest_stall = child.note->longest_stall;
    ::lseek(child.errors, 0, SEEK_SET);
    own.result = describe_crash(*child.note, status, read_all(child.errors));
  }
  ::close(child.errors);
  return outcomes;
}

// Runs the recipe in a child process, writes the outcomes to `out`, and ends the process.
[[noreturn]] void run_and_report(int out, const sim::Recipe& recipe, sim::RunHooks hooks, uint64_t energy,
                                 Branching branching) noexcept {
  SeedOutcome outcome{.seed = recipe.seed, .branches = recipe.branches};
  sim::Energy left(energy);
  std::vector<sim::Recipe> postponed;
  auto fork_here = [&](const sim::Branch& place, std::span<const Probe> first) -> uint64_t {
    const uint64_t branches = left.spend(first);
    for (uint64_t nth = 1; nth <= branches; ++nth) {
      sim::Branches branched = outcome.branches;
      branched.emplace_back(place).nth = nth;
      if (branching == Branching::kReplay || recipe.system->has_guests) {
        postponed.push_back(recipe);
        postponed.back().branches = std::move(branched);
        continue;
      }
      const Child child = start_child(*recipe.system, hooks.recorder == nullptr);
      if (child.pid == 0) {
        ::close(std::exchange(out, child.out));
        outcome.branches = std::move(branched);
        left = sim::Energy(0);
        return nth;
      }
      const WatchdogPause pause;
      for (const SeedOutcome& one : finish(child, recipe.seed, branched)) write_all(out, encode(one));
    }
    return 0;
  };
  const sim::RunHooks plain = hooks;
  if (energy > 0) hooks.branch = fork_here;
  auto result = recipe.system->run(recipe, watched(hooks));
  if (result) {
    outcome.result = std::move(*result);
  } else {
    outcome.crashed = true;
    outcome.result.summary = result.error().message;
  }
  outcome.output_lost = output_is_lost();
  write_all(out, encode(outcome));
  const WatchdogPause pause;
  for (const sim::Recipe& one : postponed) write_all(out, encode(run_in_child(one, plain)));
  if (__gcov_dump) __gcov_dump();
  if (__llvm_profile_write_file) __llvm_profile_write_file();
  _exit(0);
}

}  // namespace

std::vector<SeedOutcome> run_in_children(const sim::Recipe& recipe, const sim::RunHooks& hooks, uint64_t energy,
                                         Branching branching) {
  const Child child = start_child(*recipe.system, hooks.recorder == nullptr);
  if (child.pid == 0) run_and_report(child.out, recipe, hooks, energy, branching);
  return finish(child, recipe.seed, recipe.branches);
}

SeedOutcome run_in_child(const sim::Recipe& recipe, const sim::RunHooks& hooks) {
  return run_in_children(recipe, hooks, 0, Branching::kFork).front();
}

}  // namespace mneme::cmd
