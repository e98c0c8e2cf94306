// A corpus is a folder of case files (case_file.h) of runs that failed once. `mneme corpus run` and `mneme sim
// --corpus` repeat them. A case that passes shows that its bug is still fixed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/sim/failure.h"
#include "cmd/sim/harness.h"

namespace mneme::cmd {

struct CorpusResult {
  uint64_t passed = 0;
  std::vector<Problem> inconclusive;  // by path of the case
  std::vector<Failure> failures;      // by path of the case
  uint64_t operations = 0;
  uint64_t faults = 0;
  int64_t cpu_us = 0;
  bool healthy = true;  // no worker process has failed
};

// Runs all cases of the folder in `jobs` processes (0: one per usable core), the cheapest first, and blocks until they
// have ended or the user interrupts them. Reports failures as they come. Prints a summary, unless `json` is set.
//
// kInvalid, kUnsupported or kNotFound: a case or the folder cannot be read, a case cannot run, or a folder other than
// the default one has no case.
Result<CorpusResult> run_corpus(const Harness& harness, const std::string& folder, unsigned jobs, bool json,
                                bool github);

}  // namespace mneme::cmd
