#include "sim/store/clients/workloads/job_ledger.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <set>
#include <utility>

namespace mneme::sim {

namespace {

auto wrong_job(const std::string& job, std::string_view how) {
  return fail(ErrorCode::kCorrupt, fmt::format("job {} {}", job, how));
}

}  // namespace

Result<void> JobLedger::check_submitted(const std::string& job) const {
  const auto found = jobs_.find(job);
  if (found == jobs_.end()) return wrong_job(job, "was never submitted");
  if (found->second.submission == ClientOutcome::kFailed) return wrong_job(job, "was refused, and yet stored");
  return {};
}

size_t JobLedger::removals_in_doubt(const std::string& job) const {
  const auto found = removals_in_doubt_.find(job);
  return found == removals_in_doubt_.end() ? 0 : found->second;
}

Result<void> JobLedger::submitted(const std::string& job, ClientOutcome outcome) {
  Job& state = jobs_[job];
  state.submission = outcome;
  return state.delivered || state.removed ? check_submitted(job) : Result<void>();
}

Result<void> JobLedger::delivered(const std::string& job) {
  TRY(check_submitted(job));
  if (std::exchange(jobs_[job].delivered, true)) return wrong_job(job, "was delivered twice");
  return {};
}

void JobLedger::end_removal(const std::string& job, ClientOutcome outcome) {
  if (outcome != ClientOutcome::kUnknown) --removals_in_doubt_[job];
}

Result<void> JobLedger::removed(const std::string& job) {
  TRY(check_submitted(job));
  if (std::exchange(jobs_[job].removed, true)) return wrong_job(job, "was removed twice");
  return {};
}

Result<void> JobLedger::check_stored(const std::vector<std::string>& jobs) const {
  std::set<std::string_view> stored;
  for (const std::string& job : jobs) {
    TRY(check_submitted(job));
    if (jobs_.at(job).removed) return wrong_job(job, "was removed, and is still stored");
    if (!stored.insert(job).second) return wrong_job(job, "is stored twice");
  }
  std::vector<std::string_view> lost;
  for (const auto& [job, state] : jobs_) {
    const bool has_existed = state.submission == ClientOutcome::kOk || state.delivered;
    if (has_existed && !state.removed && !stored.contains(job) && removals_in_doubt(job) == 0) lost.emplace_back(job);
  }
  if (lost.size() <= removals_in_doubt(kAnyJob)) return {};
  return fail(ErrorCode::kCorrupt, fmt::format("jobs are lost, and pops with an unknown outcome explain only {}: {}",
                                               removals_in_doubt(kAnyJob), fmt::join(lost, " ")));
}

}  // namespace mneme::sim
