// The oracle of a queue: each acknowledged job is delivered or still stored, and no job is delivered twice.
//
//   ledger.submitted(job, kOpen);  RPUSH;  ledger.submitted(job, outcome);
//   BLMOVE;  ledger.delivered(job);
//   ledger.begin_removal(job);  LREM;  ledger.end_removal(job, outcome);  ledger.removed(job);
//   ledger.check_stored(jobs);             // when all clients have ended
//
// A removal with an unknown outcome excuses the absence of its job. BLPOP does not name a job, so its removal is that
// of kAnyJob, and excuses the absence of one job. Each error is a violation, with the code kCorrupt.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/base/error.h"
#include "sim/store/model/history.h"

namespace mneme::sim {

class JobLedger {
 public:
  static constexpr const char* kAnyJob = "";

  Result<void> submitted(const std::string& job, ClientOutcome outcome);
  Result<void> delivered(const std::string& job);
  void begin_removal(const std::string& job) { ++removals_in_doubt_[job]; }
  void end_removal(const std::string& job, ClientOutcome outcome);
  // A reply says that its command has removed the job.
  Result<void> removed(const std::string& job);
  // `jobs`: all that the store holds at one moment.
  Result<void> check_stored(const std::vector<std::string>& jobs) const;

 private:
  struct Job {
    ClientOutcome submission = ClientOutcome::kOpen;
    bool delivered = false;
    bool removed = false;
  };
  Result<void> check_submitted(const std::string& job) const;
  size_t removals_in_doubt(const std::string& job) const;

  std::map<std::string, Job> jobs_;
  std::map<std::string, size_t> removals_in_doubt_;  // by job: under way, or with an unknown outcome
};

}  // namespace mneme::sim
