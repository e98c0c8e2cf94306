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
#include <utility>

#include "cmd/common/process.h"
#include "cmd/sim/watch/crash_report.h"
#include "cmd/sim/watch/watchdog.h"
#include "core/base/bytes.h"
#include "core/base/check.h"
#include "sim/run/branching.h"

// Saves the profile of a training build (script/build profiled), which _exit() would drop. Null in other builds.
extern "C" [[gnu::weak]] void __gcov_dump();
// The same for the counts of script/coverage.
extern "C" [[gnu::weak]] int __llvm_profile_write_file();

namespace mneme::cmd {

namespace {

int64_t microseconds(const timeval& t) { return int64_t{t.tv_sec} * 1'000'000 + t.tv_usec; }

void write_files(Writer<std::string>& w, const sim::FileReport& files) {
  w.u64(files.changes.size());
  for (const auto& [at, cue] : files.changes) {
    w.i64(at);
    w.blob(cue.what);
    w.blob(cue.path);
    w.u32(cue.nth);
    w.u32(cue.server);
  }
  w.u64(files.changes_before);
  w.u64(files.changes_beyond);
  w.u64(files.disk_states.size());
  for (const uint64_t state : files.disk_states) w.u64(state);
  w.u8(files.has_all_disk_states);
}

sim::FileReport read_files(Reader& r) {
  sim::FileReport files;
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left)
    files.changes.push_back({r.i64(), {std::string(r.blob()), std::string(r.blob()), r.u32(), r.u32()}});
  files.changes_before = r.u64();
  files.changes_beyond = r.u64();
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) files.disk_states.push_back(r.u64());
  files.has_all_disk_states = r.u8() != 0;
  return files;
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

std::string encode(const SeedOutcome& o) {
  std::string body;
  Writer w(body);
  w.u64(o.number);
  w.u64(o.seed);
  w.u64(o.branches.size());
  for (const sim::Branch& branch : o.branches) {
    w.u64(branch.window);
    w.blob(branch.machine);
    w.blob(branch.probe);
    w.u64(branch.nth);
    w.u64(branch.event);
  }
  w.u8(o.second);
  w.u8(o.crashed);
  w.u8(o.output_lost);
  w.u8(static_cast<uint8_t>(o.result.verdict));
  w.u8(o.result.cut);
  w.blob(o.result.property);
  w.blob(o.result.summary);
  w.blob(o.result.details);
  w.blob(o.result.script);
  w.blob(o.result.cause);
  w.blob(o.result.part);
  w.u64(o.result.events);
  w.u64(o.result.operations);
  w.u64(o.result.unknown);
  w.u64(o.result.faults);
  w.i64(o.result.virtual_ns);
  w.u64(o.result.trace_hash);
  w.i64(o.cpu_us);
  w.i64(o.longest_stall.count());
  w.i64(o.peak_rss_kib);
  for (uint64_t count : o.result.probes) w.u64(count);
  w.u64(o.result.evidence.size());
  for (const sim::Evidence& one : o.result.evidence) {
    w.blob(one.key);
    w.i64(one.called);
    w.i64(one.returned);
    w.blob(one.text);
    w.blob(one.reply);
    w.blob(one.possible);
    w.blob(one.note);
    w.blob(one.dependency);
    w.blob(one.part);
    w.u64(one.effects.size());
    for (const sim::Effect& effect : one.effects) {
      w.i64(effect.at);
      w.u32(effect.server);
      w.blob(effect.text);
    }
  }
  w.blob(o.result.history);
  w.u64(o.result.struck.size());
  for (const std::string& fault : o.result.struck) w.blob(fault);
  w.i64(o.result.found_at);
  w.u64(o.result.remarks.size());
  for (const std::string& remark : o.result.remarks) w.blob(remark);
  w.i64(o.result.faults_began);
  write_files(w, o.result.files);
  w.u64(o.result.assertions.size());
  for (const sim::AssertionCount& one : o.result.assertions) {
    w.blob(one.message);
    w.blob(one.kind);
    w.u8(one.must_hit);
    w.u64(one.times_true);
    w.u64(one.times_false);
  }
  w.u64(o.result.stalls.size());
  for (const std::string& stall : o.result.stalls) w.blob(stall);
  std::string frame;
  Writer(frame).blob(body);
  return frame;
}

bool decode(std::string_view frame, SeedOutcome& o) {
  Reader r(frame);
  o.number = r.u64();
  o.seed = r.u64();
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) {
    sim::Branch& branch = o.branches.emplace_back();
    branch.window = r.u64();
    branch.machine = r.blob();
    branch.probe = r.blob();
    branch.nth = r.u64();
    branch.event = r.u64();
  }
  o.second = r.u8();
  o.crashed = r.u8();
  o.output_lost = r.u8();
  o.result.verdict = static_cast<sim::RunVerdict>(r.u8());
  o.result.cut = r.u8();
  o.result.property = r.blob();
  o.result.summary = r.blob();
  o.result.details = r.blob();
  o.result.script = r.blob();
  o.result.cause = r.blob();
  o.result.part = r.blob();
  o.result.events = r.u64();
  o.result.operations = r.u64();
  o.result.unknown = r.u64();
  o.result.faults = r.u64();
  o.result.virtual_ns = r.i64();
  o.result.trace_hash = r.u64();
  o.cpu_us = r.i64();
  o.longest_stall = Duration(r.i64());
  o.peak_rss_kib = r.i64();
  for (uint64_t& count : o.result.probes) count = r.u64();
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) {
    sim::Evidence& one = o.result.evidence.emplace_back();
    one.key = r.blob();
    one.called = r.i64();
    one.returned = r.i64();
    one.text = r.blob();
    one.reply = r.blob();
    one.possible = r.blob();
    one.note = r.blob();
    one.dependency = r.blob();
    one.part = r.blob();
    for (uint64_t effects = r.u64(); effects > 0 && r.ok(); --effects) {
      sim::Effect& effect = one.effects.emplace_back();
      effect.at = r.i64();
      effect.server = r.u32();
      effect.text = r.blob();
    }
  }
  o.result.history = r.blob();
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) o.result.struck.emplace_back(r.blob());
  o.result.found_at = r.i64();
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) o.result.remarks.emplace(r.blob());
  o.result.faults_began = r.i64();
  o.result.files = read_files(r);
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left)
    o.result.assertions.push_back({std::string(r.blob()), std::string(r.blob()), r.u8() != 0, r.u64(), r.u64()});
  for (uint64_t left = r.u64(); left > 0 && r.ok(); --left) o.result.stalls.emplace_back(r.blob());
  return r.ok() && r.at_end();
}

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
