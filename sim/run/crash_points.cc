#include "sim/run/crash_points.h"

#include <algorithm>
#include <map>
#include <ranges>

namespace mneme::sim {

namespace {

// In a longer gap, the file system would begin to write back by itself, and fewer states would be left.
constexpr WorldTime kLongestDelay = 1000 * kMillisecond;
constexpr WorldTime kSlackOfRecovery = 100 * kMillisecond;

Draft without_faults(const Recipe& recipe) {
  Draft draft(recipe);
  draft.faults.clear();
  return draft;
}

bool tests_power_losses(const Recipe& recipe) {
  const Options& asked = recipe.options;
  if (asked.spec("power_losses").highest == 0 && !recipe.system->has_guests) return false;
  return asked.range("kills").to == 0 || asked.range("power_losses").to > 0 || asked.range("blackouts").to > 0;
}

}  // namespace

std::vector<FileChange> gaps_of(const RunResult& surveyed, WorldTime end) {
  std::vector<FileChange> gaps = surveyed.files.changes;
  std::erase_if(gaps, [&](const FileChange& change) { return change.at >= end - 1; });
  std::map<uint32_t, WorldTime> next;  // The time of each server's next change.
  for (FileChange& gap : std::views::reverse(gaps)) {
    WorldTime& later = next.try_emplace(gap.cue.server, end).first->second;
    gap.cue.delay = std::min({later + 1, end - 1, gap.at + kLongestDelay}) - gap.at;
    later = gap.at;
  }
  return gaps;
}

Recipe CrashPoints::survey(const Recipe& recipe) {
  Recipe calm = without_faults(recipe).recipe();
  calm.survey.lists_changes = true;
  return calm;
}

CrashPoints::CrashPoints(const Recipe& recipe, const RunResult& calm)
    : calm_(without_faults(recipe)),
      points_(gaps_of(calm, calm.faults_began + calm_.targets.until)),
      has_power_losses_(tests_power_losses(recipe)),
      faults_began_(calm.faults_began) {
  std::erase_if(points_, [&](const FileChange& point) { return !calm_.targets.may_strike(point.cue.server); });
}

Draft CrashPoints::with_crash(std::string_view kind, size_t point) const {
  const FileChange& change = points_[point];
  const FaultKind& wanted = *std::ranges::find(calm_.kinds, kind, [](const FaultKind& one) { return one.count.name; });
  const std::shared_ptr<Fault> crash = wanted.make();
  crash->kind = &wanted;
  crash->item = wanted.number * 1000 + calm_.faults.size();
  crash->names = calm_.targets.machine_names();
  crash->at = change.at + change.cue.delay;
  crash->duration = kMillisecond;
  crash->cue = change.cue;
  crash->server = std::exchange(crash->cue->server, 0);
  Draft draft = calm_;
  draft.base.edits.end = (crash->at / kMillisecond + 3) * kMillisecond;  // case files have whole milliseconds
  draft.drop(draft.base.edits.end, INT64_MAX);
  draft.faults.push_back(crash);
  draft.base.survey.changes_after_crash = calm_.faults.empty() ? kChangesOfRecovery : 0;
  if (!calm_.faults.empty()) {  // without the healing, the recovery may be a little slower
    draft.base.edits.end += kSlackOfRecovery;
    const OptionSpec& duration = draft.base.options.spec("duration");
    if (draft.base.edits.end > faults_began_ + draft.targets.until)
      draft.base.options.fix("duration",
                             std::min((draft.base.edits.end - faults_began_) / kMillisecond + 1, duration.highest));
  }
  return draft;
}

Recipe CrashPoints::kill(size_t point, uint32_t most_disk_states) const {
  Recipe recipe = with_crash("kills", point).recipe();
  recipe.survey.most_disk_states = most_disk_states;
  return recipe;
}

Recipe CrashPoints::power_loss(size_t point, uint64_t disk_state) const {
  Draft draft = with_crash("power_losses", point);
  draft.set(calm_.faults.size(), "disk_state", static_cast<int64_t>(disk_state));
  return draft.recipe();
}

CrashPoints CrashPoints::after(size_t point, uint64_t disk_state, const std::vector<FileChange>& changes) const {
  Draft first = with_crash(disk_state == 0 ? "kills" : "power_losses", point);
  if (disk_state != 0) first.set(0, "disk_state", static_cast<int64_t>(disk_state));
  CrashPoints deeper = *this;
  deeper.calm_ = std::move(first);
  deeper.points_ = gaps_of({.files = {changes}}, changes.empty() ? 0 : changes.back().at + kSlackOfRecovery);
  return deeper;
}

}  // namespace mneme::sim
