#include "core/backup/restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "core/backup/value_parts.h"
#include "core/base/store_probes.h"
#include "core/base/tuning.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/text.h"

namespace mneme::backup {

namespace {

// What the shards of the target say together.
struct TargetState {
  uint64_t keys = 0;
  kv::RestoreMark last;    // of the highest attempt; open if it is on any shard
  bool has_ended = false;  // on some shard, so that attempt has written everything
};

Result<TargetState> ask_state(RemoteCluster& cluster) {
  const protocol::Reply shards = TRY(cluster.call({"MNEME.RESTORE", "STATE"}));
  TargetState state;
  uint64_t flushed = 0;  // the highest attempt that FLUSHALL has ended on some shard
  for (const protocol::Reply& shard : shards.elements) {
    Reader in(shard.text);
    state.keys += in.u64();
    const kv::RestoreMark mark = kv::RestoreMark::decode(in);
    if (mark.backup == 0) flushed = std::max(flushed, mark.attempt);
    if (mark.attempt > state.last.attempt) state = {.keys = state.keys, .last = mark};
    if (mark.attempt == state.last.attempt) (mark.is_open ? state.last.is_open : state.has_ended) = true;
  }
  if (flushed == state.last.attempt) state.last = {.attempt = flushed};
  return state;
}

Result<void> check_memory(RemoteCluster& cluster, const Tuning& tuning, uint64_t largest_collection) {
  const uint64_t least = tuning.least_collection_bytes;
  if (largest_collection <= least) return {};
  // Only flat collections must fit into the memory.
  const std::string info = TRY(cluster.call({"INFO", "consensus"})).text;
  if (!info.contains("\ncluster_version:3\r")) return {};
  const std::vector<std::string> setting = texts_of(TRY(cluster.call({"CONFIG", "GET", "maxmemory"})));
  const auto budget = static_cast<uint64_t>(setting.empty() ? 0 : kv::parse_integer(setting.back()).value_or(0));
  if (budget == 0 || largest_collection < kv::kRestoredExcess * std::max(budget / 4, least)) return {};
  const uint64_t mib = largest_collection / limits::kMiB + 1;
  return fail(
      ErrorCode::kRefused,
      fmt::format("the backup has a collection of {} MiB; give the nodes --max-memory {}MiB or more", mib, 4 * mib));
}

Result<void> check_target(const TargetState& target, uint64_t backup) {
  if (target.keys == 0 || (target.last.is_open && target.last.backup == backup)) return {};
  const bool was_restored = target.last.backup == backup;
  const std::string reason = was_restored ? "this backup was restored into it completely"
                             : target.last.is_open
                                 ? "it has a part of another backup"
                                 : fmt::format("it has {} key{}", target.keys, target.keys == 1 ? "" : "s");
  return fail(
      was_restored ? ErrorCode::kExists : ErrorCode::kRefused,
      fmt::format(
          "the cluster is not empty: {}; restore into a new cluster, or after FLUSHALL, or give --missing or --replace",
          reason));
}

// "user alice on ..." has the words "user", "alice", "on", ...; at least two.
std::vector<std::string_view> words_of_user(std::string_view line) {
  std::vector<std::string_view> words;
  for (const auto word : std::views::split(line, ' ')) words.emplace_back(word.begin(), word.end());
  words.resize(std::max<size_t>(words.size(), 2));
  return words;
}

// One attempt, from BEGIN to the last command before END.
class Sender {
 public:
  Sender(Env& env, RemoteCluster& cluster, const SendOptions& options, const Progress& progress, uint64_t attempt,
         Restored& restored)
      : env_(env),
        cluster_(cluster),
        options_(options),
        progress_(progress),
        attempt_(fmt::to_string(attempt)),
        restored_(restored) {}

  Result<void> run();

 private:
  Result<void> send_shard(const SavedShard& saved);
  Result<void> send_key(ShardReader& reader, const SavedKey& key, int64_t to_unix_ms);
  Result<void> send_users(const std::vector<std::string>& existing);
  Result<void> add_put(const SavedKey& key, int64_t expiry_ms, ValuePart& part);
  Result<void> send_window();

  Env& env_;
  RemoteCluster& cluster_;
  const SendOptions& options_;
  const Progress& progress_;
  const std::string attempt_;
  Restored& restored_;
  client::Commands window_;        // begins with SELECT, because a retry uses another connection
  uint8_t database_ = 0;           // of the window's last command
  std::set<std::string> scripts_;  // that were sent, by SHA-1
  bool has_sent_libraries_ = false;
};

Result<void> Sender::run() {
  // These two fail before any change if the user lacks a permission.
  const std::vector<std::string> existing = texts_of(TRY(cluster_.call({"ACL", "LIST"})));
  TRY(cluster_.call({"SELECT", "0"}));
  TRY(cluster_.call({"MNEME.RESTORE", "BEGIN", attempt_, fmt::to_string(restored_.catalogue.id())}));
  for (const SavedShard& saved : restored_.catalogue.shards) TRY(send_shard(saved));
  restored_.scripts = scripts_.size();
  return send_users(existing);
}

Result<void> Sender::send_shard(const SavedShard& saved) {
  const kv::Summary& summary = saved.manifest.summary;
  ShardReader reader(env_.disk, env_.scheduler, saved);
  TRY(reader.open());
  uint64_t keys = 0;
  TRY(reader.visit_keys([&](const SavedKey& key) -> Result<void> {
    if (window_.count == 0) progress_.advanced(Phase::kRestoring, saved.group, keys, summary.keys);
    ++keys;
    const int64_t expire_at_ms = key.value.end_ms();
    const bool had_expired = expire_at_ms != 0 && expire_at_ms <= summary.log_time_ms;
    if (had_expired || (expire_at_ms != 0 && expire_at_ms <= env_.clock.wall().ms - summary.wall_minus_log_ms))
      ++restored_.expired_keys;
    // About the others the cluster's clock decides, not that of this machine.
    return had_expired ? Result<void>() : send_key(reader, key, summary.wall_minus_log_ms);
  }));
  for (const auto& [sha, script] : reader.scripts())
    if (kv::ScriptTable::is_script(sha) && script.order == 0 && scripts_.insert(sha).second)
      TRY(cluster_.call({"SCRIPT", "LOAD", *script.source}));
  // Shards are saved one after the other, so their libraries may differ. Those of one shard fit together.
  if (!std::exchange(has_sent_libraries_, true))
    for (const kv::StoredLibrary& library : kv::all_libraries(reader.scripts()))
      TRY(cluster_.call({"FUNCTION", "LOAD", "REPLACE", std::string(library.code)}));
  return send_window();
}

Result<void> Sender::send_key(ShardReader& reader, const SavedKey& key, int64_t to_unix_ms) {
  const int64_t expiry_ms = kv::shifted_expiry(key.value.expire_at_ms, to_unix_ms);
  return visit_parts(reader, key, to_unix_ms, options_.command_bytes,
                     [&](ValuePart& part, bool /*is_last*/) { return add_put(key, expiry_ms, part); });
}

Result<void> Sender::add_put(const SavedKey& key, int64_t expiry_ms, ValuePart& part) {
  if (std::exchange(database_, key.database) != key.database || window_.count == 0)
    window_.add({"SELECT", fmt::to_string(int{key.database})});
  const std::string kind = fmt::to_string(static_cast<int>(key.value.kind));
  const std::string expiry = fmt::to_string(expiry_ms);
  part.move_to(window_, {"MNEME.RESTORE", "PUT", attempt_, key.name, kind, expiry});
  return window_.bytes.size() >= options_.window_bytes ? send_window() : Result<void>();
}

Result<void> Sender::send_window() {
  TRY(cluster_.execute(window_));
  window_ = {};
  return {};
}

Result<void> Sender::send_users(const std::vector<std::string>& existing) {
  for (const std::string& line : restored_.catalogue.users) {
    std::vector<std::string_view> words = words_of_user(line);
    const auto same = std::ranges::find(existing, words[1], [](const auto& one) { return words_of_user(one)[1]; });
    if (same == existing.end()) {
      words[0] = "SETUSER";
      words.insert(words.begin(), "ACL");
      words.insert(words.begin() + 3, "reset");  // so that a repetition adds nothing
      TRY(cluster_.execute(client::Commands().add(words)));
      ++restored_.users;
    } else if (*same != line) {
      progress_.warn(fmt::format(
          "the user '{}' keeps the rules that it has in this cluster, which differ from those in the backup; "
          "ACL SETUSER changes them",
          words[1]));
    }
  }
  return {};
}

}  // namespace

Result<void> check_empty(RemoteCluster& cluster) {
  return check_target({.keys = TRY(ask_state(cluster)).keys}, /*backup=*/1);
}

Result<Restored> restore(Env& env, const Access& access, const SendOptions& options, const Progress& progress) {
  Restored restored{TRY(TRY(Catalogue::read(env.disk)).only_generation(options.generation))};
  const uint64_t largest_collection = TRY(verify_generation(env.disk, env.scheduler, restored.catalogue, progress));
  if (!options.accepts_partial) TRY(restored.catalogue.check_complete());
  RemoteCluster cluster(env, access);
  TRY(cluster.open());
  const TargetState target = TRY(ask_state(cluster));
  TRY(check_target(target, restored.catalogue.id()));
  TRY(check_memory(cluster, env.tuning, largest_collection));
  if (target.last.is_open) env.trace.reached(Probe::restore_repeated);

  Result<void> done = [&]() -> Result<void> {
    uint64_t attempt = target.last.attempt;
    if (target.keys == 0 || !target.has_ended) TRY(Sender(env, cluster, options, progress, ++attempt, restored).run());
    TRY(cluster.call({"MNEME.RESTORE", "END", fmt::to_string(attempt)}));
    return {};
  }();
  if (!done) return fail(done.error().code, done.error().message + "; the restore is incomplete, and can be repeated");
  return restored;
}

}  // namespace mneme::backup
