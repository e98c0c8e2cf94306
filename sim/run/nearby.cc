#include "sim/run/nearby.h"

#include <algorithm>

#include "sim/run/crash_points.h"
#include "sim/world/file_system/loss_script.h"

namespace mneme::sim {

namespace {

constexpr WorldTime kLeeway = 1000 * kMillisecond;

// Extends the run, so that a file change still counts if it comes somewhat later than it did.
void end_later(Draft& draft, WorldTime last_fault) {
  WorldTime& end = draft.base.edits.end;
  if (end != INT64_MAX) end = std::max(end, last_fault / kMillisecond * kMillisecond) + kLeeway;
}

// If the setup now ends after the first fault is due, moves the whole plan to after the setup.
Draft after_setup(const Recipe& recipe, const RunResult& own) {
  Draft draft(recipe);
  const WorldTime late = own.faults_began - draft.faults.front()->at;
  if (late > 0) draft.move([&](WorldTime at) { return at + late + kLeeway / 2; });
  return draft;
}

std::vector<Draft> with_other_timing(const Draft& base, size_t count) {
  std::vector<Draft> drafts(count, base);
  for (size_t nth = 0; nth < count; ++nth) {
    drafts[nth].base.timing += nth + 1;
    for (size_t fault = 0; fault < base.faults.size(); ++fault)
      drafts[nth].set(fault, "disk_state", nth == 0 ? int64_t{LossScript::kLosesAll} : 0);
  }
  return drafts;
}

std::vector<Draft> with_other_cues(const Draft& base) {
  std::vector<Draft> drafts;
  if (std::ranges::none_of(base.faults, [](const FaultPtr& fault) { return fault->cue.has_value(); })) return drafts;
  drafts.emplace_back(base).base.edits.end = INT64_MAX;
  Draft& timed = drafts.emplace_back(base);
  for (size_t fault = 0; fault < base.faults.size(); ++fault) timed.edit(fault).cue.reset();
  for (const int64_t shift : {1, -1, 2, -2})
    for (size_t fault = 0; fault < base.faults.size(); ++fault) {
      if (!base.faults[fault]->cue || base.faults[fault]->cue->nth + shift < 1) continue;
      Draft& draft = drafts.emplace_back(base);
      draft.edit(fault).cue->nth += static_cast<uint32_t>(shift);
      end_later(draft, 0);
    }
  return drafts;
}

std::vector<Draft> in_other_gaps(const Draft& base, size_t count, const RunTrials& run_trials, size_t& runs) {
  const auto is_crash = [&](const FaultPtr& fault) {
    for (uint32_t server = 1; server <= base.targets.servers; ++server)
      if (fault->ends_process_of(server)) return true;
    return false;
  };
  const auto last = std::ranges::find_if(base.faults.rbegin(), base.faults.rend(), is_crash);
  if (last == base.faults.rend() || count == 0) return {};
  const auto place = static_cast<size_t>(base.faults.rend() - last - 1);
  const Fault& crash = **last;

  Draft spared = base;
  spared.drop_item(place);
  end_later(spared, crash.at);
  spared.base.survey.lists_changes = true;
  std::vector<FileChange> gaps;
  run_trials({1, [&](size_t) { return spared.recipe(); },
              [&](size_t, const RunResult& result) {
                ++runs;
                gaps = gaps_of(result, std::min(spared.base.edits.end, result.faults_began + base.targets.until));
                return true;
              }});
  std::erase_if(gaps, [&](const FileChange& gap) { return !crash.ends_process_of(gap.cue.server); });
  std::ranges::stable_sort(gaps, {}, [&](const FileChange& gap) { return std::abs(gap.at - crash.at); });
  gaps.resize(std::min(gaps.size(), count));

  std::vector<Draft> drafts(gaps.size(), base);
  for (size_t nth = 0; nth < gaps.size(); ++nth) {
    Fault& moved = drafts[nth].edit(place);
    moved.cue = gaps[nth].cue;
    if (moved.cue->server == moved.server) moved.cue->server = 0;
    moved.at = gaps[nth].at + gaps[nth].cue.delay;
    end_later(drafts[nth], moved.at);
  }
  return drafts;
}

// Returns the first draft of each family, then the second of each, and so on.
std::vector<Draft> interleaved(const std::vector<std::vector<Draft>>& families, size_t max_runs) {
  std::vector<Draft> all;
  for (size_t nth = 0; nth < max_runs; ++nth)
    for (const std::vector<Draft>& family : families)
      if (nth < family.size() && all.size() < max_runs) all.push_back(family[nth]);
  return all;
}

}  // namespace

std::vector<std::string> unreached_cues(const Recipe& recipe, const RunResult& result) {
  std::vector<std::string> cues;
  if (!recipe.edits.written) return cues;
  const Draft draft(recipe);
  for (const FaultPtr& fault : draft.faults)
    if (fault->cue && !time_struck(*fault, result)) cues.push_back(fault->cue->text());
  return cues;
}

Nearby search_nearby(const Recipe& recipe, const RunResult& own, const std::string& property, size_t max_runs,
                     const RunTrials& run_trials) {
  Nearby nearby;
  if (!recipe.edits.written || recipe.edits.written->faults.empty()) return nearby;
  const Draft base = after_setup(recipe, own);
  std::vector<FaultPtr> unreached;
  for (const FaultPtr& fault : base.faults) {
    nearby.has_cues |= fault->cue.has_value();
    if (fault->cue && !time_struck(*fault, own)) unreached.push_back(fault);
  }
  std::vector<Draft> gaps = in_other_gaps(base, max_runs / 2, run_trials, nearby.runs);
  const std::vector<Draft> drafts = interleaved(
      {with_other_cues(base), std::move(gaps), with_other_timing(base, max_runs / 3 + 1)}, max_runs - nearby.runs);

  const auto take = [&](size_t nth, const RunResult& result) {
    ++nearby.runs;
    Draft draft = drafts[nth];
    for (const FaultPtr& fault : draft.faults)
      if (fault->cue && time_struck(*fault, result))
        std::erase_if(unreached, [&](const FaultPtr& wanted) {
          return wanted->item == fault->item && wanted->cue->kind() == fault->cue->kind();
        });
    if (result.verdict != RunVerdict::kFailed || result.property != property) return true;
    draft.take_times_of_cues(result);
    nearby.failing = draft.recipe();
    nearby.failed = result;
    return false;
  };
  run_trials({drafts.size(), [&](size_t nth) { return drafts[nth].recipe(); }, take});
  for (const FaultPtr& fault : unreached) nearby.unreached.push_back(fault->cue->text());
  return nearby;
}

}  // namespace mneme::sim
