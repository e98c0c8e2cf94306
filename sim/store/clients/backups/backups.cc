// Takes backups during a kv run, and restores the last one into a second cluster. oracle.h judges both.
//
//   take_during_faults()   backups into one folder. They often meet a crash of their machine or a failed disk call.
//                          The folder must then have the last complete backup, or the new one
//   take_after_healing()   one more, which must succeed. Then a file of the folder is damaged: verifying must fail, and
//                          the next backup must replace the file or refuse the folder
//   restore()              into new nodes with another number of shards and other wall clocks. Shards split and nodes
//                          lose power meanwhile, and the restore is interrupted and repeated. Then commands that would
//                          overwrite the new cluster or the backup must be refused
//   race_restore()         after a FLUSHALL, the restore again, while a client writes its keys (rival.h). The restore
//                          may be refused, or be interrupted and aborted. Afterwards the cluster must serve

#include "core/backup/progress.h"
#include "core/backup/reader.h"
#include "core/backup/remote.h"
#include "core/backup/restore.h"
#include "core/backup/take.h"
#include "sim/store/clients/backups/oracle.h"
#include "sim/store/clients/backups/rival.h"
#include "sim/store/clients/parts.h"
#include "sim/store/clients/resp_connection.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/cluster/disks/tool_machine.h"

namespace mneme::sim {

namespace {

class KvBackups final : public RunPart {
 public:
  KvBackups(KvCluster& cluster, std::function<bool()> must_succeed)
      : RunPart(cluster), must_succeed_(std::move(must_succeed)) {
    progress_.advanced = [this](backup::Phase phase, GroupId, uint64_t done, uint64_t total) {
      // At the end of a shard, a crash may meet the change of the catalogue.
      const bool counts = phase == backup::Phase::kRestoring || (phase == backup::Phase::kCopying && done == total);
      if (counts && ++reports_ == fatal_report_)
        tool_.interrupt(static_cast<WorldTime>(draw(0, 100'000ULL << draw(0, 8))));
    };
    max_keep_ = draw(0, 2) == 0 ? 0 : 3;
    // With clocks that are behind, keys with a short time to live arrive in time.
    const uint64_t behind_ms = draw(0, 120'000);
    for (uint64_t n = 1, count = draw(1, 4); n <= count; ++n) {
      const MachineOptions machine{.wall_offset_ms = -static_cast<int64_t>(behind_ms + draw(0, 5000))};
      targets_.push_back(&world_.add_machine(fmt::format("r{}", n), machine));
      target_config_.cluster.push_back({NodeId(n), {targets_.back()->name(), nodes_.address(1).port}});
    }
    target_config_.shards = static_cast<uint32_t>(draw(1, 5));
    target_config_.secrets = {"the secret of the restored cluster"};
    target_config_.segment_bytes = 64 * limits::kKiB;
    target_config_.checkpoint_log_bytes = limits::kKiB << draw(0, 8);
    if (target_config_.shards % 2 == 0) target_config_.together = shard::SlotRules::parse("k2,*.").value();
  }

  void during_faults() override { report_error("backup", take_during_faults()); }
  void after_healing() override { report_error("backup", take_after_healing()); }
  void after_cluster() override { report_error("backup", restore()); }

 private:
  // May be cancelled.
  Result<void> take_during_faults() {
    const int64_t count = options_[KvOption::backups];
    const auto longest_pause = static_cast<uint64_t>(time_of(WorldOption::duration) / count);
    for (int64_t nth = 0; nth < count; ++nth) {
      world_.sleep_for(static_cast<WorldTime>(draw(0, longest_pause)));
      (void)take(static_cast<uint32_t>(draw(1, nodes_.founders())), 2s, true);  // faults excuse any failure
      TRY(judge_folder());
    }
    return {};
  }

  Result<void> take_after_healing() {
    TRY(judge_folder());
    Result<void> taken;
    for (const uint32_t machine : cluster_.serving()) {  // a node may be removed just now
      taken = take(machine, duration_of(WorldOption::heal_timeout), false);
      if (!taken && must_succeed_()) continue;
      TRY(judge_folder());
      return taken && draw(0, 1) == 0 ? damage_folder(machine) : Result<void>();
    }
    return taken ? taken : fail(taken.error().code, "no backup of the healed cluster: " + taken.error().message);
  }

  Result<void> restore() {
    if (!promised_) return {};
    world_.trace().record(0, "world", fmt::format("restoring the backup into {} new nodes", targets_.size()));
    for (size_t nth = 0; nth < targets_.size(); ++nth) boot_target(nth);
    const backup::Access access{.node = target_config_.cluster.front().address};
    Result<void> restored = restore_repeatedly(access);
    if (!target_end_) return target_end_;
    TRY(std::move(restored));
    BackupContents saved;
    TRY(run_tool([&](Env& env) -> Result<void> {
      saved = TRY(read_contents(env));
      return {};
    }));
    TRY(checker_.run([&](Env& env) -> Result<void> {
      backup::RemoteCluster cluster(env, access);
      TRY(cluster.retry([&] { return cluster.open(); }));
      TRY(backup::take(env, access, {}, {}));
      if (!saved.keys.empty()) world_.trace().note(Probe::restore_judged);
      return judge_restore(saved, TRY(read_contents(env)));
    }));
    TRY(check_refusals(access));
    for (uint64_t left = draw(1, 4); left > 0 && flush_targets(access); --left) TRY(race_restore(access, saved));
    return target_end_;
  }

  // Only one attempt, because a FLUSHALL with an unknown outcome could delete later writes.
  bool flush_targets(const backup::Access& access) {
    const Result<void> flushed = checker_.run([&](Env& env) -> Result<void> {
      if (TRY(ask_once(env, access.node, access.reply_timeout, {"FLUSHALL"})) == "+OK\r\n") return {};
      return fail(ErrorCode::kUnavailable, "FLUSHALL has failed");
    });
    return flushed.has_value();
  }

  Result<void> race_restore(const backup::Access& access, const BackupContents& saved) {
    std::vector<env::Address> nodes;
    nodes.reserve(target_config_.cluster.size());
    for (const auto& member : target_config_.cluster) nodes.push_back(member.address);
    Rival rival(saved, std::move(nodes), draw(0, UINT32_MAX));
    bool has_connected = false;  // Set when the restore connects, just before it checks that the cluster is empty.
    const bool waits_for_keys = draw(0, 1) == 0;  // A rival that starts after the first keys cannot stop the restore.
    const auto head_start = static_cast<WorldTime>(waits_for_keys ? 0 : draw(0, 1'000'000ULL << draw(0, 7)));
    const backup::SendOptions sending{.window_bytes = 1ULL << draw(8, 16)};
    auto program = [&, change = draw(0, 3), shards = fmt::to_string(draw(1, 4))](Env& env) -> Result<void> {
      if (change == 0) (void)ask_once(env, access.node, 1s, {"MNEME.SPLIT", "2"});
      if (change == 1) (void)ask_once(env, access.node, 1s, {"MNEME.RESHARD", "BEGIN", shards, "", "2000"});
      backup::Access watched = access;
      watched.connect = [&](const env::Address& address) {
        has_connected = true;
        return env.network.connect(address);
      };
      return error_of(backup::restore(env, watched, sending, progress_));
    };
    Result<void> restored;
    TRY(fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
      scope.spawn("disturb", [this] { disturb_targets(); });
      scope.spawn("rival", [&] {
        while (tool_.running() && (waits_for_keys ? reports_ == 0 : !has_connected)) world_.sleep_for(kMillisecond / 4);
        world_.sleep_for(head_start);
        return checker_.run([&](Env& env) -> Result<void> {
          rival.write(env);
          return {};
        });
      });
      restored = run_tool(program, true);
      rival.stop();
    }));
    // A restore that does not call itself incomplete must leave no shard closed.
    const bool is_open = fails_with(restored, ErrorCode::kClosed) ||
                         (!restored && restored.error().message.contains("the restore is incomplete"));
    // The last command of the restore, which may be BEGIN, can still be under way.
    if (is_open) world_.sleep_for(access.reply_timeout.count());
    return checker_.run([&](Env& env) -> Result<void> {
      backup::RemoteCluster cluster(env, access);
      TRY(cluster.retry([&] { return cluster.open(); }));
      if (is_open) TRY(backup::abort_restore(env, access));
      TRY(cluster.call({"RANDOMKEY"}));
      return rival.judge(cluster);
    });
  }

  uint64_t draw(uint64_t lowest, uint64_t highest) { return tool_.draw(lowest, highest); }

  // Runs a process to its end. If it `may_crash`, it is often interrupted; the result is kClosed then.
  Result<void> run_tool(Machine::Program program, bool may_crash = false) {
    constexpr uint64_t kCallKinds = 30;  // about as many as one backup makes
    reports_ = 0;
    fatal_report_ = may_crash && draw(0, 2) == 0 ? draw(1, 4) : 0;
    return tool_.run(std::move(program), may_crash && fatal_report_ == 0 ? kCallKinds : 0);
  }

  // The processes of this function and the next hold no reference to the calling fiber, which may be cancelled.
  Result<void> take(uint32_t through_machine, Duration retry_timeout, bool may_crash, bool keeps_one = false) {
    const backup::Access access{.node = nodes_.address(through_machine),
                                .reply_timeout = duration_of(KvOption::request_timeout) + 1s,
                                .retry = {.timeout = retry_timeout}};
    const backup::CopyOptions copying{.bytes_per_second = draw(0, 1) * limits::kMiB,
                                      .chunk_bytes = 512ULL << draw(0, 9),
                                      .keep = keeps_one ? 1 : static_cast<uint32_t>(draw(0, max_keep_))};
    auto program = [this, access, copying](Env& env) -> Result<void> {
      const LogEnds at_start = logs_ != nullptr ? logs_->ends() : LogEnds();
      const backup::Catalogue taken = TRY(backup::take(env, access, copying, progress_)).catalogue;
      if (promised_ && taken.keep != 1 && taken.earlier.empty())
        return tool_.violation("a backup has replaced the one before, although nobody has asked for that");
      promised_ = at_start;
      return {};
    };
    return run_tool(program, may_crash);
  }

  Result<void> judge_folder() {
    TRY(tool_.verdict());
    if (tool_.running() || draw(0, 1) == 0) tool_.crash(tool_.draw_crash());
    return run_tool([this](Env& env) -> Result<void> {
      const auto catalogue = backup::verify(env.disk, env.scheduler, {});
      if (fails_with(catalogue, ErrorCode::kNotFound) && !promised_) return {};
      if (!catalogue) return fail(ErrorCode::kCorrupt, "the backup is unusable: " + catalogue.error().message);
      TRY(read_contents(env));
      return logs_ != nullptr ? judge_backup(*catalogue, *logs_, promised_.value_or(LogEnds())) : Result<void>();
    });
  }

  // Leaves a usable backup in the folder.
  Result<void> damage_folder(uint32_t through_machine) {
    DiskImage intact{{std::string(storage::kSortedDirectory), std::nullopt}};
    TRY(run_tool([&](Env& env) -> Result<void> {
      DiskImage all = image_of(tool_.disk().tree());  // a power loss may have brought back unused files
      const backup::Catalogue catalogue = TRY(backup::Catalogue::read(env.disk));
      for (const auto& [number, file] : TRY(catalogue.kept_files())) intact.insert(all.extract(file.path()));
      intact.insert(all.extract(backup::kCatalogueFile));
      return {};
    }));
    DiskImage damaged = intact;
    const std::string path = damage_any_file(damaged, draw(0, UINT32_MAX));
    world_.trace().record(0, "fault", fmt::format("{} of the backup is damaged", path));
    const bool has_foreign_file = draw(0, 5) == 0;
    if (has_foreign_file) damaged["notes"] = SparseBytes();
    install(tool_.disk(), damaged);
    TRY(run_tool([&](Env& env) -> Result<void> {
      if (!backup::verify(env.disk, env.scheduler, {})) return {};
      return corrupt("a backup is verified although {} is damaged", path);
    }));
    if (!take(through_machine, 2s, false, /*keeps_one=*/true))  // no node has the files of earlier generations
      install(tool_.disk(), intact);
    else if (has_foreign_file || (path == backup::kCatalogueFile && damaged.contains(path)))
      return corrupt("a backup goes into a folder with a damaged catalogue or with other content");
    return judge_folder();
  }

  Result<void> check_refusals(const backup::Access& access) {
    auto refused = [](const auto& result, ErrorCode code, std::string_view what) -> Result<void> {
      if (fails_with(result, code)) return {};
      return corrupt("{} is not refused as such", what);
    };
    const bool is_same_backup = draw(0, 1) == 0;
    return (is_same_backup ? tool_ : checker_).run([&](Env& env) -> Result<void> {
      backup::RemoteCluster cluster(env, access);
      TRY(cluster.call({"SET", "written after the restore", "1"}));
      TRY(refused(backup::restore(env, access, {}, {}), is_same_backup ? ErrorCode::kExists : ErrorCode::kRefused,
                  "a restore into a cluster with keys"));
      if (!is_same_backup) return {};
      return refused(backup::take(env, access, {}, {}), ErrorCode::kInvalid, "a backup over that of another cluster");
    });
  }

  void boot_target(size_t nth) {
    if (targets_[nth]->running()) return;
    node::Config config = target_config_;
    config.id = config.cluster[nth].id;
    config.listen = config.cluster[nth].address;
    targets_[nth]->boot(
        cluster_.scope(), [config](Env& env) { return node::run_node(env, config); },
        [this](Result<void> ended) { target_end_ = std::move(ended); });
  }

  // Each crash comes after some progress of a restore.
  void disturb_targets() {
    for (uint64_t left = draw(0, draw(0, 3)); left > 0; --left) {
      for (const uint64_t before = reports_; reports_ == before && tool_.running();) world_.sleep_for(kMillisecond);
      world_.sleep_for(static_cast<WorldTime>(draw(0, 20 * kMillisecond)));
      const size_t nth = draw(0, targets_.size() - 1);
      targets_[nth]->crash(tool_.draw_crash());
      world_.sleep_for(static_cast<WorldTime>(draw(kMillisecond, 2000 * kMillisecond)));
      boot_target(nth);
    }
  }

  Result<void> restore_repeatedly(const backup::Access& access) {
    for (bool is_first = true;; is_first = false) {
      const backup::SendOptions sending{.command_bytes = 1ULL << draw(0, 12), .window_bytes = 1ULL << draw(8, 16)};
      auto program = [&, splits = draw(0, 1) == 0](Env& env) -> Result<void> {
        backup::RemoteCluster cluster(env, access);
        TRY(cluster.retry([&] { return cluster.open(); }));
        if (splits) (void)cluster.call({"MNEME.SPLIT", "2"});
        return error_of(backup::restore(env, access, sending, progress_));
      };
      Result<void> restored;
      TRY(fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) {
        scope.spawn("disturb", [this] { disturb_targets(); });
        restored = run_tool(program, true);
      }));
      // kExists: the last process had done everything before it crashed.
      if (restored || (!is_first && restored.error().code == ErrorCode::kExists)) return {};
      if (restored.error().code != ErrorCode::kClosed) return restored;
    }
  }

  const std::function<bool()> must_succeed_;
  const AgreedLogs* logs_ = cluster_.white_box && !cluster_.external_node ? &replicas_.logs() : nullptr;
  ToolMachine tool_{world_, cluster_.scope(), "backup", cluster_.tuning()};      // Its disk is the backup folder.
  ToolMachine checker_{world_, cluster_.scope(), "checker", cluster_.tuning()};  // Backs up the restored cluster.
  std::vector<Machine*> targets_;
  node::Config target_config_;
  Result<void> target_end_;    // An error if one of the target nodes has ended by itself.
  uint64_t max_keep_ = 0;      // The largest --keep of a backup; 0 if none has that flag.
  uint64_t reports_ = 0;       // Progress reports of the running process.
  uint64_t fatal_report_ = 0;  // The process crashes soon after this report; 0 means never.
  backup::Progress progress_;
  // The ends of the logs when the last successful backup began, if there was one. The folder must not be older.
  std::optional<LogEnds> promised_;
};

}  // namespace

PartPtr make_backups(KvCluster& cluster, std::function<bool()> must_succeed) {
  return std::make_unique<KvBackups>(cluster, std::move(must_succeed));
}

}  // namespace mneme::sim
