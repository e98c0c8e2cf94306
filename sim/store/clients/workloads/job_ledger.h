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

#include <fmt/ranges.h>

#include "sim/store/model/finding.h"

namespace mneme::sim {

class JobLedger {
 public:
  static constexpr const char* kAnyJob = "";

  Result<void> submitted(const std::string& job, ClientOutcome outcome) {
    Job& state = jobs_[job];
    state.submission = outcome;
    return state.delivered || state.removed ? check_submitted(job) : Result<void>();
  }

  Result<void> delivered(const std::string& job) {
    TRY(check_submitted(job));
    return demand(!std::exchange(jobs_[job].delivered, true), "job {} was delivered twice", job);
  }

  void begin_removal(const std::string& job) { ++removals_in_doubt_[job]; }

  void end_removal(const std::string& job, ClientOutcome outcome) {
    if (outcome != ClientOutcome::kUnknown) --removals_in_doubt_[job];
  }

  // A reply says that its command has removed the job.
  Result<void> removed(const std::string& job) {
    TRY(check_submitted(job));
    return demand(!std::exchange(jobs_[job].removed, true), "job {} was removed twice", job);
  }

  // `jobs` is everything that the store holds at one moment.
  Result<void> check_stored(const std::vector<std::string>& jobs) const {
    std::set<std::string_view> stored;
    for (const std::string& job : jobs) {
      TRY(check_submitted(job));
      TRY(demand(!jobs_.at(job).removed, "job {} was removed, and is still stored", job));
      TRY(demand(stored.insert(job).second, "job {} is stored twice", job));
    }
    std::vector<std::string_view> lost;
    for (const auto& [job, state] : jobs_) {
      const bool has_existed = state.submission == ClientOutcome::kOk || state.delivered;
      if (has_existed && !state.removed && !stored.contains(job) && removals_in_doubt(job) == 0) lost.emplace_back(job);
    }
    if (lost.size() <= removals_in_doubt(kAnyJob)) return {};
    return corrupt("jobs are lost, and pops with an unknown outcome explain only {}: {}", removals_in_doubt(kAnyJob),
                   fmt::join(lost, " "));
  }

 private:
  struct Job {
    ClientOutcome submission = ClientOutcome::kOpen;
    bool delivered = false;
    bool removed = false;
  };

  Result<void> check_submitted(const std::string& job) const {
    TRY(demand(jobs_.contains(job), "job {} was never submitted", job));
    return demand(jobs_.at(job).submission != ClientOutcome::kFailed, "job {} was refused, and yet stored", job);
  }

  size_t removals_in_doubt(const std::string& job) const {
    return removals_in_doubt_.contains(job) ? removals_in_doubt_.at(job) : 0;
  }

  std::map<std::string, Job> jobs_;
  // For each job, the removals that are under way or have an unknown outcome.
  std::map<std::string, size_t> removals_in_doubt_;
};

}  // namespace mneme::sim
