// What `mneme shrink` and `mneme explain` have in common: both make a failing run small (sim/run/shrink.h).
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <vector>

#include "cmd/sim/case_file.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/trial_pool.h"
#include "sim/run/shrink.h"

namespace mneme::cmd {

struct ShrinkFlags {
  std::string what;  // a seed, or the path of a case file
  std::string scenario;
  std::vector<std::string> settings;
  std::string limit;  // of the time for shrinking; empty: none
  std::string folder = "cases";
  unsigned jobs = 0;  // 0: one per core
  bool json = false;
};
void add_shrink_flags(CLI::App& command, ShrinkFlags& flags, const Harness& harness);

struct SmallCase {
  Case small;
  std::string path = {};  // of its file
  sim::Shrunk shrunk;
  uint64_t runs = 0;
  double cpu_s = 0;
  bool stopped = false;  // by --for or a signal
};

// On an error, both print it and return the exit code.
std::expected<Case, int> find_case_to_shrink(const ShrinkFlags& flags, const Harness& harness);
// Runs the case, shrinks it if it fails, and writes the small case to `flags.folder`. Shows the progress.
std::expected<SmallCase, int> shrink_case(const Case& c, const ShrinkFlags& flags);

// --- The steps of shrink_case(). Those that return an exit code have printed the error.

// Nothing: `text`, the argument of `flag`, is empty.
std::expected<std::optional<Duration>, int> parse_time_limit(std::string_view flag, const std::string& text);
// kOk: the run of the seed or case `what` has failed.
int complain_unless_failed(const std::string& what, const SeedOutcome& outcome);
// Nothing: the pool has stopped before a first result, or else complain_of_exact_timing() applies.
std::optional<sim::Shrunk> search_smaller(const Case& c, const sim::RunResult& failed, TrialPool& pool,
                                          TrialPool::Clock::time_point end);
int complain_of_exact_timing(const std::string& what);
// `result`: of the shrunk recipe.
std::expected<SmallCase, int> save_small_case(const Case& c, const sim::Shrunk& shrunk, const sim::RunResult& result,
                                              const std::string& folder);

}  // namespace mneme::cmd
