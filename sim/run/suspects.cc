#include "sim/run/suspects.h"

#include <algorithm>

#include "sim/run/trials.h"

namespace mneme::sim {

namespace {

// Returns a cue for the last change before the fault. The change may be on any server, because a fault often strikes a
// request that another server has just stored.
std::optional<Cue> cue_before(const Fault& fault, const std::vector<FileChange>& changes) {
  constexpr WorldTime kLongestDelay = 500 * kMillisecond;
  const auto next = std::ranges::lower_bound(changes, fault.at, {}, &FileChange::at);
  if (next == changes.begin() || fault.at - next[-1].at > kLongestDelay) return {};
  Cue cue = next[-1].cue;
  cue.delay = fault.at - next[-1].at;
  if (cue.server == fault.server) cue.server = 0;
  return cue;
}

}  // namespace

std::vector<std::vector<FaultPtr>> suspects_of(const Draft& draft, const RunResult& failed) {
  constexpr size_t kMaxAlone = 8;
  const WorldTime violated = violated_at(failed) >= 0 ? violated_at(failed) : INT64_MAX;
  Draft tied = draft;
  tied.drop(violated, INT64_MAX);
  std::vector<FaultPtr>& faults = tied.faults;
  for (size_t at = 0; at < faults.size(); ++at)
    if (!faults[at]->cue) tied.edit(at).cue = cue_before(*faults[at], failed.files.changes);
  std::ranges::stable_sort(faults, std::greater(), [](const FaultPtr& fault) { return fault->at + fault->duration; });
  std::vector<std::vector<FaultPtr>> plans;
  for (size_t at = 0; at < std::min(faults.size(), kMaxAlone); ++at) plans.push_back({faults[at]});
  for (ptrdiff_t count = 2; count < std::ssize(faults); count *= 2)
    plans.emplace_back(faults.begin(), faults.begin() + count);
  return plans;
}

}  // namespace mneme::sim
