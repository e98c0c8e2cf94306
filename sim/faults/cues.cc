#include "sim/faults/cues.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/faults/changed_disk.h"
#include "sim/faults/words.h"
#include "sim/world/file_system/file_system.h"
#include "sim/world/machine.h"

namespace mneme::sim {

namespace {

bool is_aimed(const FaultPtr& fault) {
  const auto* crash = dynamic_cast<const Crash*>(fault.get());
  return crash && crash->gap != 0;
}

bool changes_name(const Cue& cue) { return cue.what == "creation" || cue.what == "rename" || cue.what == "removal"; }

}  // namespace

std::string Cue::kind() const {
  return fmt::format("{} {} {}", what, what == "write" ? "to" : "of", path.empty() ? "the data folder" : path);
}

std::string Cue::text() const {
  constexpr std::string_view kEndings[] = {"th", "st", "nd", "rd"};
  const bool is_regular = nth % 10 > 3 || nth % 100 / 10 == 1;
  return fmt::format("the {}{} {}", nth, kEndings[is_regular ? 0 : nth % 10], kind());
}

std::string without_numbers(std::string_view path) {
  std::string pattern;
  bool is_in_number = false;  // A number may continue with letters.
  for (const char c : path) {
    const bool is_letter = to_lower(c) >= 'a' && to_lower(c) <= 'z';
    if (is_digit(c) && !is_in_number) pattern += '*';
    is_in_number = is_digit(c) || (is_in_number && is_letter);
    if (!is_in_number) pattern += c;
  }
  return pattern;
}

void Cues::Waiting::happen() {
  is_due = true;
  woken.notify_one();
}

Cues::Cues(World& world, const FaultTargets& targets, std::function<bool()> may_strike,
           std::function<void(const Fault&)> strike)
    : world_(world), targets_(targets), may_strike_(std::move(may_strike)), strike_(std::move(strike)) {
  world.trace().before_change = std::bind_front(&Cues::before_change, this);
}

void Cues::begin(fiber::Scope& scope, std::vector<FaultPtr>& faults) {
  scope_ = &scope;
  for (const FaultPtr& fault : faults)
    if (fault->cue) add(*fault);
  std::erase_if(faults, [](const FaultPtr& fault) { return fault->cue.has_value(); });
  counts_changes_ = survey.lists_changes || !waiting_.empty() || std::ranges::any_of(faults, is_aimed);
}

Cues::Waiting& Cues::add(const Fault& fault) {
  const auto waiting =
      waiting_.emplace(waiting_.end(), world_, fault_from(words_of(fault), {fault.kind, 1}, targets_).value());
  scope_->spawn("cue", [this, waiting] {
    waiting->woken.wait_until([&] { return waiting->is_due; });
    strike(*waiting);
    waiting_.erase(waiting);
  });
  return *waiting;
}

void Cues::aim(const Crash& crash) {
  Waiting& waiting = add(crash);
  auto& plain = static_cast<Crash&>(*waiting.fault);
  waiting.gaps_left = std::exchange(plain.gap, 0);
  waiting.among_names = std::exchange(plain.among_names, false);
  const WorldTime within = std::exchange(plain.within, 0);
  const bool can_come = counts_changes_ && (changing_servers_ >> crash.server & 1) != 0;
  world_.events().schedule(waiting, world_.now() + (can_come ? within : 0));
}

void Cues::strike(const Waiting& waiting) {
  if (!may_strike_()) return;
  strike_(*waiting.fault);
  if (!waiting.is_in_gap || waiting_.size() > 1) return;
  recovering_ = waiting.server();
  if (survey.most_disk_states == 0) return;
  FileSystem& files = changed_disk(world_, waiting.server(), waiting.fault->cue).file_system();
  DiskStates states = files.states_after_power_loss(std::exchange(survey.most_disk_states, 0));
  report.disk_states = std::move(states.codes);
  report.has_all_disk_states = states.is_complete;
}

bool Cues::before_change(uint32_t server, const RunTrace::Step& step) {
  if (server > targets_.servers) return false;
  changing_servers_ |= uint64_t{1} << server % 64;
  report.changes_before += scope_ == nullptr;
  const bool is_recovery = server == recovering_ && report.changes.size() < survey.changes_after_crash;
  if (!is_recovery && (!counts_changes_ || !may_strike_())) return false;
  const NotCounted not_counted;
  for (Waiting& waiting : waiting_) {
    if (!waiting.is_in_gap || waiting.server() != server || !waiting.fault->ends_process_of(server)) continue;
    if (!waiting.is_due) world_.events().schedule(waiting, world_.now());
    return true;
  }
  Cue cue{.what = std::string(step.what), .path = without_numbers(step.path), .server = server};
  cue.nth = ++counts_[{server, cue.what, cue.path}];
  gap_opens(cue);
  if (report.changes.size() == FileReport::kMaxChanges)
    ++report.changes_beyond;
  else if (survey.lists_changes || is_recovery)
    report.changes.push_back({world_.now(), std::move(cue)});
  return false;
}

void Cues::gap_opens(const Cue& cue) {
  constexpr uint64_t kLongestDelay = 50 * kMillisecond;
  for (Waiting& waiting : waiting_) {
    if (waiting.is_in_gap || waiting.is_due || waiting.server() != cue.server) continue;
    std::optional<Cue>& own = waiting.fault->cue;
    const bool counts = waiting.gaps_left > 0 && (!waiting.among_names || changes_name(cue));
    if (counts) --waiting.gaps_left;
    if (counts && waiting.gaps_left == 0) {
      const uint64_t delay = world_.fate().magnitude(1000, kLongestDelay, Choice::kPlan, waiting.fault->item, 24);
      own = {cue.what, cue.path, cue.nth, 0, std::min(static_cast<WorldTime>(delay), waiting.at() - world_.now())};
    }
    if (!own || own->nth != cue.nth || own->what != cue.what || own->path != cue.path) continue;
    waiting.is_in_gap = true;
    world_.events().schedule(waiting, world_.now() + std::max<WorldTime>(own->delay, 0));
  }
}

}  // namespace mneme::sim
