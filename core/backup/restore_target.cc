#include "core/backup/restore_target.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/rows/text.h"
#include "core/store/tuning.h"

namespace mneme::backup {

namespace {

// Returns 0 if there is no bound.
Result<uint64_t> size_setting(RemoteCluster& cluster, std::string_view name) {
  const std::vector<std::string> setting = texts_of(TRY(cluster.call({"CONFIG", "GET", name})));
  return static_cast<uint64_t>(setting.empty() ? 0 : parse_integer(setting.back()).value_or(0));
}

}  // namespace

Result<TargetState> ask_state(RemoteCluster& cluster) {
  const protocol::Reply shards = TRY(cluster.call({"MNEME.RESTORE", "STATE"}));
  TargetState state;
  uint64_t given_up = 0;  // the highest attempt that FLUSHALL or ABORT has ended on some shard
  for (const protocol::Reply& shard : shards.elements) {
    Reader in(shard.text);
    state.keys += in.u64();
    const kv::RestoreMark mark = kv::RestoreMark::decode(in);
    if (mark.is_open) state.open.emplace(mark.attempt, mark.backup);
    if (mark.backup == 0) given_up = std::max(given_up, mark.attempt);
    if (mark.attempt > state.last.attempt) {
      state.last = mark;
      state.has_ended = false;
    }
    if (mark.attempt != state.last.attempt) continue;
    state.last.is_open |= mark.is_open;
    state.last.is_loading |= mark.is_loading;
    state.has_ended |= !mark.is_open;
  }
  if (given_up == state.last.attempt) state.last = {.attempt = given_up};
  return state;
}

Result<void> check_target(const TargetState& target, uint64_t backup) {
  const kv::RestoreMark& last = target.last;
  const bool is_same = last.backup == backup;
  if (target.keys == 0 || (last.is_open && is_same && (last.is_loading || target.has_ended))) return {};
  if (!target.open.empty())
    return fail(ErrorCode::kRefused,
                fmt::format("the cluster is not empty: it has a part of {}; send FLUSHALL first, or keep its keys with "
                            "`mneme restore --abort`",
                            is_same            ? "this backup, and clients may have written since"
                            : last.backup != 0 ? "another backup"
                                               : "a backup"));
  const std::string reason = is_same ? "this backup was restored into it completely"
                                     : fmt::format("it has {} key{}", target.keys, target.keys == 1 ? "" : "s");
  return fail(
      is_same ? ErrorCode::kExists : ErrorCode::kRefused,
      fmt::format(
          "the cluster is not empty: {}; restore into a new cluster, or after FLUSHALL, or give --missing or --replace",
          reason));
}

Result<void> check_max_data(Env& env, RemoteCluster& cluster, const Catalogue& generation,
                            const std::function<bool(const SavedKey&)>& is_chosen) {
  const uint64_t max_data = TRY(size_setting(cluster, "max-data"));
  uint64_t all_bytes = 0;
  for (const SavedShard& saved : generation.shards)
    for (const kv::SlotTotals& slot : saved.manifest.summary.slot_totals) all_bytes += slot.totals.bytes;
  if (max_data == 0 || all_bytes <= max_data) return {};
  // Most keys of a cache may have expired since its backup.
  uint64_t bytes = 0;
  for (const SavedShard& saved : generation.shards) {
    const kv::Summary& summary = saved.manifest.summary;
    const int64_t now_ms = std::max(summary.log_time_ms, env.clock.wall().ms - summary.wall_minus_log_ms);
    ShardReader reader(env.disk, env.scheduler, saved);
    TRY(reader.open());
    TRY(reader.visit_keys([&](const SavedKey& key) -> Result<void> {
      if (const int64_t end_ms = key.value.end_ms(); (end_ms == 0 || end_ms > now_ms) && is_chosen(key))
        bytes += kv::bytes_of(key.name.size(), kv::content_of(key.value.kind, key.value.bytes).size);
      return {};
    }));
  }
  if (bytes <= max_data) return {};
  return fail(ErrorCode::kRefused,
              fmt::format("the keys to restore take {} bytes, and the cluster's max-data is {}; raise it with `CONFIG "
                          "SET max-data {}mb`, at least until the restore has ended",
                          bytes, max_data, bytes / limits::kMiB + 1));
}

Result<void> abort_attempt(RemoteCluster& cluster, uint64_t attempt, uint64_t backup) {
  return cluster.tell({"MNEME.RESTORE", "ABORT", fmt::to_string(attempt), fmt::to_string(backup)});
}

}  // namespace mneme::backup
