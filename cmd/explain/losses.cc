#include "cmd/explain/losses.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "cmd/common/plain_text.h"
#include "cmd/common/text_layout.h"
#include "cmd/common/word_match.h"
#include "cmd/sim/failure.h"
#include "core/base/text.h"
#include "core/message/codec.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxListedLosses = 200;  // Per power loss, in the JSON and on the page.

// The losses of one power loss on one machine.
using PowerLoss = std::span<const RecordedLoss>;

std::vector<PowerLoss> power_losses(const RecordedRun& run, const Story& story) {
  std::vector<PowerLoss> all;
  for (auto first = run.losses.begin(); first != run.losses.end() && first->at <= story.violated;) {
    const auto end = std::find_if(first, run.losses.end(), [&](const RecordedLoss& one) {
      return one.at != first->at || one.actor != first->actor;
    });
    all.emplace_back(first, end);
    first = end;
  }
  return all;
}

// Rates from 0 to 2 how likely the loss is to have caused the failure. A program that fails often names the file.
int suspicion_of(const RecordedRun& run, const RecordedLoss& one) {
  if (!one.was_read) return 0;
  const std::string name = one.loss.path.substr(one.loss.path.rfind('/') + 1);
  return names(run.outcome.result.summary, name) || names(run.outcome.result.details, name) ? 2 : 1;
}

std::string loss_lines(const RecordedRun& run, const RecordedLoss& one) {
  const std::string description = fmt::format(
      "  lost  {} at {}: {}; {} would have saved it; ext4 {}", run.machines[one.actor], format_seconds(one.at),
      one.loss.what, one.loss.saved_by, one.loss.ext4_keeps ? "would have kept it" : "can lose it");
  return wrapped(printable(description), 8) + '\n';
}

}  // namespace

void extract_losses(RecordedRun& run) {
  constexpr std::string_view kFirstRead = ": first read";  // see sim/guest/files/mirror.cc
  std::map<std::pair<uint32_t, std::string>, sim::WorldTime> read_at;
  for (const LogLine& line : run.lines) {
    if (line.area == "disk" && line.text.ends_with(kFirstRead))
      read_at[{line.actor, line.text.substr(0, line.text.size() - kFirstRead.size())}] = line.at;
    if (line.area != kLossArea) continue;
    if (auto loss = message::decode<sim::DiskLoss>(line.text))
      run.losses.push_back({line.at, line.actor, std::move(*loss)});
  }
  for (RecordedLoss& one : run.losses) one.was_read = read_at[{one.actor, one.loss.path}] > one.at;
  std::erase_if(run.lines, [](const LogLine& line) { return line.area == kLossArea; });
}

// Adds syncs as long as the run still fails. So if two losses each suffice for the failure, one of them remains. A
// saved file changes the timing of the restart, so each set of syncs is also tried with a few other timings.
std::set<std::string> find_needless_syncs(const RecordedRun& run, const Story& story, const sim::Recipe& recipe,
                                          TrialPool& pool) {
  constexpr size_t kMaxSyncsTriedAlone = 16;
  constexpr size_t kTimings = 3;
  const std::vector<PowerLoss> all = power_losses(run, story);
  std::set<std::string> needless;
  std::map<std::string, int> suspicions;  // Keyed by DiskLoss::to_sync.
  for (const PowerLoss losses : all)
    for (const RecordedLoss& one : losses)
      suspicions[one.loss.to_sync] = std::max(suspicions[one.loss.to_sync], suspicion_of(run, one));
  auto try_syncs = [&](std::set<std::string> syncs) {
    syncs.insert(needless.begin(), needless.end());
    auto trial = [&](size_t nth) {
      sim::Recipe changed = recipe;
      changed.synced.assign(syncs.begin(), syncs.end());
      if (nth > 0) changed.redraw = {all.back().front().at + 1, nth};
      return changed;
    };
    auto take = [&](size_t, const sim::RunResult& result) {
      if (sim::signature_of(result) == sim::signature_of(run.outcome.result)) needless = syncs;
      return needless != syncs;
    };
    if (needless != syncs) pool({kTimings, trial, take});
  };
  // Try all syncs at once, then all but the likeliest causes, then the rest in ever smaller groups.
  std::set<std::string> before;
  for (const int max_suspicion : {2, 1, 0}) {
    std::set<std::string> syncs;
    for (const auto& [path, suspicion] : suspicions)
      if (suspicion <= max_suspicion) syncs.insert(path);
    if (suspicions.size() > 1 && syncs != before) try_syncs(syncs);
    before = std::move(syncs);
  }
  for (size_t size = SIZE_MAX, tried = 0; size > 1;) {
    std::vector<std::string> open;
    for (const auto& [path, suspicion] : suspicions)
      if (!needless.contains(path)) open.push_back(path);
    size = open.size() <= kMaxSyncsTriedAlone ? 1 : (std::min(size, open.size()) + 3) / 4;
    for (size_t at = 0; at < open.size() && ++tried <= 2 * kMaxSyncsTriedAlone && !pool.stopped(); at += size)
      try_syncs({&open[at], &open[at] + std::min(size, open.size() - at)});
  }
  return needless;
}

// Takes the likeliest causes first. Among equals, takes the first loss of each power loss, then the second of each, and
// so on while there is room.
std::string losses_text(const RecordedRun& run, const Story& story, size_t lines) {
  std::vector<std::pair<size_t, size_t>> ranked;  // Pairs of indexes: within the power loss, and in run.losses.
  for (const PowerLoss losses : power_losses(run, story))
    for (size_t rank = 0; const RecordedLoss& one : losses)
      if (!story.needless_syncs.contains(one.loss.to_sync)) ranked.emplace_back(rank++, &one - run.losses.data());
  std::ranges::sort(ranked);
  std::ranges::stable_sort(ranked, std::greater(),
                           [&](const auto& one) { return suspicion_of(run, run.losses[one.second]); });
  std::map<size_t, std::string> shown;  // Keyed by index in run.losses.
  for (size_t used = 0; const auto& [rank, place] : ranked) {
    std::string one = loss_lines(run, run.losses[place]);
    used += static_cast<size_t>(std::ranges::count(one, '\n'));
    const bool is_last = shown.size() + 1 == ranked.size();
    if (!shown.empty() && used + (is_last ? 0 : 1) > lines) break;
    shown[place] = std::move(one);
  }
  std::string text;
  for (const auto& [place, one] : shown) text += one;
  if (shown.size() < ranked.size())
    text += fmt::format("  lost  {} more, which --html and --json list\n", ranked.size() - shown.size());
  return text;
}

nlohmann::ordered_json losses_json(const RecordedRun& run, const Story& story) {
  auto all = nlohmann::ordered_json::array();
  for (const PowerLoss losses : power_losses(run, story)) {
    auto lost = nlohmann::ordered_json::array();
    for (const auto& [at, actor, loss, was_read] : losses.first(std::min(losses.size(), kMaxListedLosses)))
      lost.push_back({{"path", loss.path},
                      {"what", loss.what},
                      {"saved_by", loss.saved_by},
                      {"ext4_keeps", loss.ext4_keeps},
                      {"harmless", story.needless_syncs.contains(loss.to_sync)}});
    all.push_back({{"s", static_cast<double>(losses[0].at) / 1e9},
                   {"machine", run.machines[losses[0].actor]},
                   {"lost", lost},
                   {"more", losses.size() - lost.size()}});
  }
  return all;
}

}  // namespace mneme::cmd
