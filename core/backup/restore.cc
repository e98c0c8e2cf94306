#include "core/backup/restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/backup/restore_target.h"
#include "core/backup/restore_users.h"
#include "core/backup/value_parts.h"
#include "core/base/printable.h"
#include "core/kv/commands/indexes/schema.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/store/probes.h"

namespace mneme::backup {

namespace {

// Sends the keys, scripts and libraries of one attempt, which is open.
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
  Result<void> send_index(const kv::indexes::Definition& index);
  Result<void> send_library(const kv::StoredLibrary& library);
  Result<void> add_put(const SavedKey& key, int64_t expiry_ms, ValuePart& part);
  Result<void> send_window();

  Env& env_;
  RemoteCluster& cluster_;
  const SendOptions& options_;
  const Progress& progress_;
  const std::string attempt_;
  Restored& restored_;
  client::Commands window_;        // begins with SELECT, because a retry uses another connection
  uint8_t database_ = 0;           // The database of the window's last command.
  std::set<std::string> scripts_;  // The SHA-1 of each script that was sent.
  bool has_sent_libraries_ = false;
};

Result<void> Sender::run() {
  for (const SavedShard& saved : restored_.catalogue.shards) TRY(send_shard(saved));
  restored_.scripts = scripts_.size();
  return {};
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
    // For keys that were alive in the backup, the cluster's clock decides, not that of this machine.
    return had_expired ? Result<void>() : send_key(reader, key, summary.wall_minus_log_ms);
  }));
  for (const auto& [sha, script] : reader.scripts())
    if (kv::ScriptTable::is_script(sha) && script.order == 0 && scripts_.insert(sha).second)
      TRY(cluster_.call({"SCRIPT", "LOAD", *script.source}));
  // Shards are saved one after the other, so their libraries may differ. Those of one shard fit together.
  if (!has_sent_libraries_) {
    has_sent_libraries_ = true;
    for (const kv::StoredLibrary& library : kv::all_libraries(reader.scripts())) TRY(send_library(library));
    for (const kv::indexes::Definition& index : kv::indexes::all_definitions(reader.scripts())) TRY(send_index(index));
  }
  return send_window();
}

// Like a library, an index that exists is not replaced. It may also be from an earlier attempt.
Result<void> Sender::send_index(const kv::indexes::Definition& index) {
  std::vector<std::string_view> words{"FT.CREATE", index.name};
  for (const std::string_view word : index.words()) words.push_back(word);
  const Result<protocol::Reply> created = cluster_.execute(client::Commands().add({"SELECT", "0"}).add(words));
  if (created) return {};
  const protocol::Reply listed = TRY(cluster_.execute(client::Commands().add({"SELECT", "0"}).add({"FT._LIST"})));
  if (std::ranges::contains(listed.elements, index.name, &protocol::Reply::text)) return {};
  // An earlier release may have admitted a path that FT.CREATE refuses.
  words[0] = "INDEX";
  words.insert(words.begin(), "MNEME.RESTORE");
  if (cluster_.execute(client::Commands().add({"SELECT", "0"}).add(words))) return {};
  return std::unexpected(created.error());
}

// Clients may load libraries at any time, so one that exists is not replaced.
Result<void> Sender::send_library(const kv::StoredLibrary& library) {
  Result<void> loaded = cluster_.tell({"FUNCTION", "LOAD", library.code});
  if (loaded || loaded.error().code != ErrorCode::kRefused) return loaded;
  const protocol::Reply listed = TRY(cluster_.call({"FUNCTION", "LIST", "LIBRARYNAME", library.name, "WITHCODE"}));
  for (const protocol::Reply& one : listed.elements) {
    // "library_name", the name, further pairs, "library_code", the code
    if (one.elements.size() < 4 || one.elements[1].text != library.name) continue;
    if (one.elements.back().text != library.code)
      progress_.warn(
          fmt::format("the library '{}' keeps the code that it has in this cluster, which differs from that in the "
                      "backup; after FUNCTION DELETE, a restore brings back the saved one",
                      printable(library.name, 200)));
    return {};
  }
  return loaded;
}

Result<void> Sender::send_key(ShardReader& reader, const SavedKey& key, int64_t to_unix_ms) {
  const int64_t expiry_ms = kv::shifted_expiry(key.value.expire_at_ms, to_unix_ms);
  return visit_parts(reader, key, to_unix_ms, options_.command_bytes,
                     [&](ValuePart& part, bool /*is_last*/) { return add_put(key, expiry_ms, part); });
}

Result<void> Sender::add_put(const SavedKey& key, int64_t expiry_ms, ValuePart& part) {
  const uint8_t previous_database = std::exchange(database_, key.database);
  if (previous_database != key.database || window_.count == 0)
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

// If a client has written to some shard since the check, the other shards must not keep answering LOADING.
Result<void> begin_attempt(RemoteCluster& cluster, uint64_t attempt, uint64_t backup) {
  Result<void> begun = cluster.tell({"MNEME.RESTORE", "BEGIN", fmt::to_string(attempt), fmt::to_string(backup)});
  if (begun || begun.error().code != ErrorCode::kRefused) return begun;
  TRY(abort_attempt(cluster, attempt, backup));
  return begun;
}

Result<void> finish_attempt(RemoteCluster& cluster, uint64_t attempt) {
  return cluster.tell({"MNEME.RESTORE", "END", fmt::to_string(attempt)});
}

std::unexpected<Error> incomplete(const Error& error) {
  return fail(error.code,
              error.message + "; the restore is incomplete: repeat it, or end it with `mneme restore --abort`");
}

// An older cluster would serve clients during the restore, so it is refused. A node answers STATE only after it has
// raised an old map, so the map is read after that.
Result<TargetState> open_target(RemoteCluster& cluster) {
  TRY(cluster.open());
  TargetState target = TRY(ask_state(cluster));
  TRY(cluster.refresh_map());
  if (const uint32_t version = cluster.map().cluster_version(); version < kLeastPeerClusterVersion)
    return fail(ErrorCode::kRefused,
                fmt::format("the cluster has version {}, and this release needs {}; upgrade all nodes first", version,
                            kLeastPeerClusterVersion));
  return target;
}

}  // namespace

Result<Restored> restore(Env& env, const Access& access, const SendOptions& options, const Progress& progress) {
  Restored restored{TRY(TRY(Catalogue::read(env.disk)).only_generation(options.generation))};
  const uint64_t backup = restored.catalogue.id();
  TRY(verify_generation(env.disk, env.scheduler, restored.catalogue, progress));
  if (!options.accepts_partial) TRY(restored.catalogue.check_complete());
  RemoteCluster cluster(env, access);
  const TargetState target = TRY(open_target(cluster));
  TRY(check_target(target, backup));
  if (target.last.is_open) env.trace.reached(Probe::restore_repeated);
  if (target.keys > 0 && target.has_ended) {
    if (const Result<void> ended = finish_attempt(cluster, target.last.attempt); !ended)
      return incomplete(ended.error());
    return restored;
  }
  TRY(check_max_data(env, cluster, restored.catalogue, [](const SavedKey&) { return true; }));
  // These two fail before any change if the user lacks a permission.
  const std::vector<std::string> users = texts_of(TRY(cluster.call({"ACL", "LIST"})));
  TRY(cluster.call({"SELECT", "0"}));

  TRY(cluster.provide_databases(restored.catalogue.databases()));
  const uint64_t attempt = target.last.attempt + 1;
  if (const Result<void> begun = begin_attempt(cluster, attempt, backup); !begun) {
    if (begun.error().code != ErrorCode::kRefused) return incomplete(begun.error());
    return fail(ErrorCode::kRefused, begun.error().message + "; no key was restored");
  }
  const Result<void> done = [&]() -> Result<void> {
    TRY(Sender(env, cluster, options, progress, attempt, restored).run());
    restored.users = TRY(restore_users(cluster, restored.catalogue.users, users, progress));
    return finish_attempt(cluster, attempt);
  }();
  if (!done) return incomplete(done.error());
  return restored;
}

Result<Aborted> abort_restore(Env& env, const Access& access) {
  RemoteCluster cluster(env, access);
  const TargetState target = TRY(open_target(cluster));
  for (const auto& [attempt, backup] : target.open) TRY(abort_attempt(cluster, attempt, backup));
  const TargetState after = TRY(ask_state(cluster));
  if (!after.open.empty()) return fail(ErrorCode::kBusy, "another restore has begun meanwhile; stop it first");
  return Aborted{.was_open = !target.open.empty(), .keys = after.keys};
}

}  // namespace mneme::backup
