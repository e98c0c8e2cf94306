// Runs one recipe (system, seed and options) in its own process, forked from the caller. So runs share no state, and a
// crash or a sanitizer's report fails only one run.
//
// At a branch (sim/run/branching.h) the process of the run forks and waits until the new process has ended, so a run
// and its branches use one processor. If a process dies, its children are killed.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/run/run.h"

namespace mneme::cmd {

struct SeedOutcome {
  uint64_t number = 0;  // of the run in its LanePlan (seed_lanes.h)
  uint64_t seed = 0;
  sim::Branches branches;    // empty: the run of the seed itself
  bool second = false;       // the second run of the seed, with --verify
  bool crashed = false;      // the process died, or the run could not begin; `result` says why
  bool output_lost = false;  // the run's output, such as its trace, could not be written (see output_is_lost())
  sim::RunResult result;
  int64_t cpu_us = 0;        // of a forked branch: only what follows the fork
  int64_t peak_rss_kib = 0;  // resident memory, including pages shared with the parent
  Duration longest_stall{};  // of a crashed run: its longest stall that has ended (watch/watchdog.h)

  // The system has refused the recipe, for the reason in the summary. That says nothing about its properties.
  bool refused() const { return crashed && result.verdict != sim::RunVerdict::kFailed; }
};

// How to run branches: kFork forks the process where a branch leaves the run. kReplay runs each branch from the
// beginning by its recipe. Both must give the same trace, which --verify checks.
enum class Branching : uint8_t { kFork, kReplay };

// Returns when the run has ended. Blocks the thread.
SeedOutcome run_in_child(const sim::Recipe& recipe, const sim::RunHooks& hooks);
// The same, with up to `energy` branches. The outcome of the recipe itself comes first.
std::vector<SeedOutcome> run_in_children(const sim::Recipe& recipe, const sim::RunHooks& hooks, uint64_t energy,
                                         Branching branching);

// Encodes an outcome for a pipe: a 4-byte length and the frame.
std::string encode(const SeedOutcome& outcome);
// Decodes a frame, without its length. False: the frame is malformed.
bool decode(std::string_view frame, SeedOutcome& outcome);
// Reads to the end of a pipe or file.
std::string read_all(int fd);
// Writes to a pipe. Ends this process if the reader has closed the pipe.
void write_all(int fd, std::string_view bytes);

}  // namespace mneme::cmd
