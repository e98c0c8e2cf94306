#include "sim/store/backups/backups.h"

#include <fmt/format.h>

#include "core/backup/reader.h"
#include "core/backup/restore.h"
#include "core/backup/take.h"
#include "core/base/store_probes.h"
#include "core/node/node.h"
#include "sim/store/plan/limits.h"

namespace mneme::sim {

KvBackups::KvBackups(World& world, fiber::Scope& scope, const Options& options, const KvNodes& nodes,
                     const AgreedLogs* logs)
    : world_(world),
      scope_(scope),
      options_(options),
      nodes_(nodes),
      logs_(logs),
      tool_(world.add_machine("backup", {})),
      checker_(world.add_machine("checker", {})) {
  progress_.advanced = [this](backup::Phase phase, GroupId, uint64_t done, uint64_t total) {
    // At the end of a shard, a crash may meet the change of the catalogue.
    if (phase == backup::Phase::kRestoring || (phase == backup::Phase::kCopying && done == total)) ++reports_;
  };
  // With clocks that are behind, keys with a short time to live arrive in time.
  const uint64_t behind_ms = draw(0, 120'000);
  for (uint64_t n = 1, count = draw(1, 4); n <= count; ++n) {
    const MachineOptions machine{.wall_offset_ms = -static_cast<int64_t>(behind_ms + draw(0, 5000))};
    targets_.push_back(&world.add_machine(fmt::format("r{}", n), machine));
    target_config_.cluster.push_back({NodeId(n), {targets_.back()->name(), nodes.address(1).port}});
  }
  target_config_.shards = static_cast<uint32_t>(draw(1, 5));
  target_config_.secrets = {"the secret of the restored cluster"};
  target_config_.segment_bytes = 256 * limits::kKiB;
  target_config_.checkpoint_log_bytes = limits::kKiB << draw(0, 8);
}

uint64_t KvBackups::draw(uint64_t lowest, uint64_t highest) {
  return lowest + Fate::scale(world_.choose(Choice::kClient, tool_.actor(), ++draws_), highest - lowest + 1);
}

void KvBackups::crash(Machine& machine) {
  machine.crash(draw(0, 2) == 0 ? CrashKind::kKill : CrashKind::kPowerLoss);
  world_.sleep_for(kMillisecond);  // until its fibers have ended
}

Result<void> KvBackups::run_tool(Machine& machine, Machine::Program program, bool may_crash) {
  const uint64_t most_reports = may_crash && draw(0, 1) == 0 ? draw(1, 4) : UINT64_MAX;
  reports_ = 0;
  tool_result_.reset();
  auto tuned = [program = std::move(program), tuning = tuning_of(options_)](Env& own) mutable {
    Env env = with_tuning(own, tuning);
    return program(env);
  };
  machine.boot(scope_, std::move(tuned), [this](Result<void> result) { tool_result_ = std::move(result); });
  while (!tool_result_ && reports_ < most_reports) world_.sleep_for(kMillisecond);
  if (!tool_result_) world_.sleep_for(static_cast<WorldTime>(draw(0, 100'000ULL << draw(4, 10))));
  if (tool_result_) return *tool_result_;
  crash(machine);
  return fail(ErrorCode::kClosed, "the process has crashed");
}

// The processes of this function and the next hold no reference to the calling fiber, which may be cancelled.
Result<void> KvBackups::take(uint32_t through_machine, Duration retry_timeout, bool may_crash) {
  const backup::Access access{.node = nodes_.address(through_machine),
                              .reply_timeout = std::chrono::milliseconds(options_[KvOption::request_timeout]) + 1s,
                              .retry_timeout = retry_timeout};
  const backup::CopyOptions copying{.bytes_per_second = draw(0, 1) * limits::kMiB, .chunk_bytes = 512ULL << draw(0, 9)};
  auto program = [this, access, copying](Env& env) -> Result<void> {
    const LogEnds at_start = logs_ != nullptr ? ends_of(*logs_) : LogEnds();
    TRY(backup::take(env, access, copying, progress_));
    promised_ = at_start;
    return {};
  };
  return run_tool(tool_, program, may_crash);
}

Result<void> KvBackups::judge_folder() {
  if (tool_.running() || draw(0, 1) == 0) crash(tool_);
  return run_tool(tool_, [this](Env& env) -> Result<void> {
    const auto catalogue = backup::verify(env.disk, env.scheduler, {});
    if (!catalogue && catalogue.error().code == ErrorCode::kNotFound && !promised_) return {};
    if (!catalogue) return fail(ErrorCode::kCorrupt, "the backup is unusable: " + catalogue.error().message);
    return logs_ != nullptr ? judge_backup(*catalogue, *logs_, promised_.value_or(LogEnds())) : Result<void>();
  });
}

Result<void> KvBackups::take_during_faults() {
  const int64_t count = options_[KvOption::backups];
  const auto longest_pause = static_cast<uint64_t>(options_[WorldOption::duration] * kMillisecond / count);
  for (int64_t nth = 0; nth < count; ++nth) {
    world_.sleep_for(static_cast<WorldTime>(draw(0, longest_pause)));
    (void)take(static_cast<uint32_t>(draw(1, nodes_.founders())), 2s, true);  // faults excuse any failure
    TRY(judge_folder());
  }
  return {};
}

Result<void> KvBackups::take_after_healing(const std::vector<uint32_t>& serving,
                                           const std::function<bool()>& must_succeed) {
  TRY(judge_folder());
  Result<void> taken;
  for (const uint32_t machine : serving) {  // a node may be removed just now
    taken = take(machine, std::chrono::milliseconds(options_[WorldOption::heal_timeout]), false);
    if (taken || !must_succeed()) return judge_folder();
  }
  return taken ? taken : fail(taken.error().code, "no backup of the healed cluster: " + taken.error().message);
}

void KvBackups::boot_target(size_t nth) {
  if (targets_[nth]->running()) return;
  node::Config config = target_config_;
  config.id = config.cluster[nth].id;
  config.listen = config.cluster[nth].address;
  targets_[nth]->boot(
      scope_, [config](Env& env) { return node::run_node(env, config); },
      [this](Result<void> ended) { target_end_ = std::move(ended); });
}

// Each crash comes after some progress of a restore.
void KvBackups::disturb_targets() {
  for (uint64_t left = draw(0, 3); left > 0; --left) {
    for (const uint64_t before = reports_; reports_ == before && tool_.running();) world_.sleep_for(kMillisecond);
    world_.sleep_for(static_cast<WorldTime>(draw(0, 20 * kMillisecond)));
    const size_t nth = draw(0, targets_.size() - 1);
    crash(*targets_[nth]);
    world_.sleep_for(static_cast<WorldTime>(draw(0, 2000 * kMillisecond)));
    boot_target(nth);
  }
}

Result<void> KvBackups::restore_repeatedly(const backup::Access& access) {
  for (bool is_first = true;; is_first = false) {
    const backup::SendOptions sending{.command_bytes = 1ULL << draw(0, 12), .window_bytes = 1ULL << draw(8, 16)};
    auto program = [&, splits = draw(0, 1) == 0](Env& env) -> Result<void> {
      backup::RemoteCluster cluster(env, access);
      TRY(cluster.retry([&] { return cluster.open(); }));
      if (splits) (void)cluster.call({"MNEME.SPLIT", "2"});
      TRY(backup::restore(env, access, sending, progress_));
      return {};
    };
    Result<void> restored;
    TRY(fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
      scope.spawn("disturb", [this] { disturb_targets(); });
      restored = run_tool(tool_, program, true);
    }));
    // kExists: the last process had done everything before it crashed.
    if (restored || (!is_first && restored.error().code == ErrorCode::kExists)) return {};
    if (restored.error().code != ErrorCode::kClosed) return restored;
  }
}

Result<void> KvBackups::restore() {
  if (!promised_) return {};
  world_.trace().record(0, "world", fmt::format("restoring the backup into {} new nodes", targets_.size()));
  for (size_t nth = 0; nth < targets_.size(); ++nth) boot_target(nth);
  const backup::Access access{.node = target_config_.cluster.front().address};
  Result<void> restored = restore_repeatedly(access);
  if (!target_end_) return target_end_;
  TRY(std::move(restored));
  BackupContents saved;
  TRY(run_tool(tool_, [&](Env& env) -> Result<void> {
    saved = TRY(read_contents(env));
    return {};
  }));
  return run_tool(checker_, [&](Env& env) -> Result<void> {
    backup::RemoteCluster cluster(env, access);
    TRY(cluster.retry([&] { return cluster.open(); }));
    TRY(backup::take(env, access, {}, {}));
    if (!saved.keys.empty()) world_.trace().note(Probe::restore_judged);
    return judge_restore(saved, TRY(read_contents(env)));
  });
}

}  // namespace mneme::sim
