#include "sim/store/audit/small_node/trials.h"

#include "core/base/hash.h"
#include "sim/store/cluster/disks/guarded_disk.h"
#include "sim/store/drills/payloads.h"

namespace mneme::sim {

namespace {

CommandTrial trial_of_lines(const Tuning& tuning, std::string lines, size_t pipeline) {
  return {tuning, [lines = std::move(lines), pipeline](Env& env, const env::Address& node) {
            return play_at(env, node, lines, pipeline);
          }};
}

constexpr size_t kPipelinedPayloads = 100;

CommandTrial trial_of_flaws(uint64_t seed) {
  constexpr uint64_t kPayloads = 8;
  constexpr int kRounds = 10;
  std::string lines;
  for (uint64_t nth = 0; nth < kPayloads; ++nth) lines += draw_restore_lines(fold(seed, nth), kRounds);
  return trial_of_lines(kRealTuning, std::move(lines), kPipelinedPayloads);
}

// The first payload fits exactly, or exceeds the budget by one byte. The others exceed it at any of their parts.
CommandTrial trial_of_budget(uint64_t seed) {
  constexpr uint64_t kPayloads = 40;
  Tuning tuning;
  tuning.restored_bytes = budget_of_payload(fold(seed, 0)) - seed % 2;
  std::string lines;
  for (uint64_t nth = 0; nth < kPayloads; ++nth) lines += draw_budget_lines(fold(seed, nth), tuning.restored_bytes);
  return trial_of_lines(tuning, std::move(lines), kPipelinedPayloads);
}

// Keeps the run's cache and files, on which no reply may depend.
Tuning tuning_of_trials(Tuning tuning) {
  tuning.script_work = kRealTuning.script_work;
  tuning.packed_fields = kRealTuning.packed_fields;
  tuning.packed_bytes = kRealTuning.packed_bytes;
  tuning.least_collection_bytes = 1;
  tuning.session_replies = 4;
  return tuning;
}

std::vector<CommandTrial> draw_command_trials(const Tuning& tuning, KvPlayer& player) {
  auto once_in = [&](size_t audits) { return player.draw(audits) == 0; };
  const Tuning fixed = tuning_of_trials(tuning);
  std::vector<CommandTrial> trials;
  if (once_in(10)) trials.push_back(trial_of_lua_prices(fixed));
  if (once_in(10)) trials.push_back(trial_of_command_prices(fixed));
  if (once_in(4)) trials.push_back(trial_of_flaws(player.draw(UINT32_MAX)));
  if (once_in(4)) trials.push_back(trial_of_budget(player.draw(UINT32_MAX)));
  for (const auto& [lines, version] : trial_transcripts())
    if (once_in(8)) trials.emplace_back(trial_of_lines(fixed, std::string(lines), 1)).cluster_version = version;
  for (const std::string_view lines : transcripts_of_long_values())
    if (once_in(20)) trials.push_back(trial_of_lines(kRealTuning, std::string(lines), 1));
  return trials;
}

}  // namespace

Result<void> run_command_trials(Env& own, const env::Address& address, const Tuning& tuning, KvPlayer& player) {
  for (size_t nth = 0; const CommandTrial& trial : draw_command_trials(tuning, player)) {
    const std::string directory = "trial-" + std::to_string(++nth);
    TRY(own.disk.make_dir(directory));
    GuardedDisk disk(own, {}, directory);
    Env env = disk.env(trial.tuning);
    const node::Config config{.listen = address,
                              .balance = false,
                              .segment_bytes = 256 * limits::kKiB,
                              .cluster_version = trial.cluster_version};
    if (const auto tried = with_single_node(env, trial.tuning, config, player, trial.check); !tried)
      return fail(tried.error().code, "at a single node, " + tried.error().message);
  }
  return {};
}

}  // namespace mneme::sim
