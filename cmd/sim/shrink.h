// What `mneme shrink` and `mneme explain` have in common: both make a failing run small (sim/run/shrink.h).
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <vector>

#include "cmd/sim/case_file.h"
#include "cmd/sim/harness.h"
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

// Says that the run `what` has no verdict, so it neither fails nor passes. Returns the exit code.
int complain_of_inconclusive(const std::string& what, const sim::RunResult& result);

// On an error, both print it and return the exit code.
std::expected<Case, int> find_case_to_shrink(const ShrinkFlags& flags, const Harness& harness);
// Runs the case, shrinks it if it fails, and writes the small case to `flags.folder`. Shows the progress on a terminal.
std::expected<SmallCase, int> shrink_case(const Case& c, const ShrinkFlags& flags);

}  // namespace mneme::cmd
