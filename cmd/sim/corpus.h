// A corpus is a folder of case files (case_file.h) of runs that failed once. `mneme corpus run` and `mneme sim
// --corpus` repeat them. A shrunk case counts as passed only if some runs near it pass, too (sim/run/nearby.h).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cmd/sim/failure.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/sim_flags.h"

namespace mneme::cmd {

struct CorpusResult {
  uint64_t passed = 0;
  std::vector<Problem> inconclusive;  // by path of the case
  std::vector<Failure> failures;      // by path of the case
  uint64_t operations = 0;
  uint64_t faults = 0;
  int64_t cpu_us = 0;
  bool healthy = true;  // no worker process has failed
  uint64_t runs_near = 0;
  uint64_t reached = 0;                  // cases that passed although all their cues were reached
  std::vector<std::string> not_reached;  // paths of the cases that passed without that
};

struct CorpusRequest {
  std::string folder;
  unsigned jobs = 0;  // 0: one per usable core
  bool json = false;
  bool github = false;
  uint32_t near = kDefaultRunsNear;  // for each case
  std::string out = "cases";         // gets the case of a run near a case, if that run fails
};

// Runs all cases of the folder in parallel, the cheapest first, and blocks until they
// have ended or the user interrupts them. Reports failures as they come. Prints a summary, unless `json` is set.
//
// kInvalid, kUnsupported or kNotFound: a case or the folder cannot be read, a case cannot run, or a folder other than
// the default one has no case.
Result<CorpusResult> run_corpus(const Harness& harness, const CorpusRequest& request);

}  // namespace mneme::cmd
