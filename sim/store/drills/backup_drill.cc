// The drill of backup and restore. In each round a lone node gets new keys, is saved, emptied and restored. Both
// commands are repeated with a failure at a later and later step, until they end before that step.
//
//   - A command fails only after such a failure, and the last repetition restores all keys, scripts and users.
//   - An operator's mistake is refused with the advice that helps.
//   - Backups that race for one bucket, whose requests are slow or lost, leave whole generations and lose none.
//   - A backup whose files vanish adds no generation.
//   - Restoring single keys undoes deletions and overwrites, and with "missing" changes no key that exists.
#include <fmt/format.h>

#include "core/backup/folder.h"
#include "core/backup/reader.h"
#include "core/backup/restore_keys.h"
#include "core/backup/take.h"
#include "sim/store/cluster/disks/image.h"
#include "sim/store/drills/drills.h"
#include "sim/store/drills/memory_bucket.h"
#include "sim/store/drills/modelled_node.h"

namespace mneme::sim {

namespace {

constexpr char kBackupDirectory[] = "backup";
constexpr char kDownloadDirectory[] = "download";
constexpr char kWeakUser[] = "weak";  // may begin a backup, but not finish it
constexpr size_t kLargeFieldBytes = 17 * limits::kKiB;

// A connection that is reset before a write or a read, if `breaks` says so.
class BreakingStream final : public env::Stream {
 public:
  BreakingStream(std::unique_ptr<env::Stream> stream, std::function<bool()> breaks)
      : stream_(std::move(stream)), breaks_(std::move(breaks)) {}

  Result<void> write(ByteView data) override {
    if (breaks_()) close();
    return stream_->write(data);
  }
  Result<size_t> write_some(ByteView data) override { return stream_->write_some(data); }
  Result<size_t> read(std::span<uint8_t> into) override {
    if (breaks_()) close();
    return stream_->read(into);
  }
  void close() override { stream_->close(); }
  const env::Address& peer() const override { return stream_->peer(); }
  uint64_t id() const override { return stream_->id(); }

 private:
  std::unique_ptr<env::Stream> stream_;
  std::function<bool()> breaks_;
};

class BackupDrill {
 public:
  BackupDrill(ToolMachine& machine, ModelledNode& node, const Mixer::Client& client)
      : machine_(machine), node_(node), client_(client) {}

  Result<void> round(uint64_t nth) {
    TRY(connection_.call(
        {"ACL", "SETUSER", kWeakUser, "reset", "on", fmt::format(">{}", LoneNode::kPassword), "+mneme.backup"}));
    TRY(node_.take_steps(client_, draw(1, 6)));
    if (draw(0, 1) == 0) TRY(race_for_bucket());
    const bool is_large = draw(0, 3) == 0;
    if (is_large)
      TRY(node_.mixer().write(connection_,
                              {Words{"SELECT", "0"}, {"HSET", "huge", "f", std::string(kLargeFieldBytes, 'v')}}));
    TRY(run_with_failures(Tool::kBackup));
    has_backup_ = true;
    if (draw(0, 1) == 0) {  // the folder has some of the files, or all
      TRY(node_.take_steps(client_, is_large ? 0 : draw(0, 3)));
      TRY(run_with_failures(Tool::kBackup));
    }
    if (node_.has_previous_version()) return {};  // a later round restores its flat collections
    if (draw(0, 2) == 0) return undo_mistakes();
    TRY(connection_.call({"FLUSHALL"}));
    TRY(connection_.call({"SCRIPT", "FLUSH"}));
    TRY(connection_.call({"FUNCTION", "FLUSH"}));
    TRY(make_mistake(nth));
    // A node refuses all writes while its sessions take half of its budget.
    const std::string info = TRY(connection_.call({"INFO", "memory"})).text;
    std::string_view sessions = info;
    take_until(sessions, "mem_account_sessions:");
    const bool has_limit = is_large && leading_number(sessions) < kLargeFieldBytes;
    if (has_limit) TRY(connection_.call({"CONFIG", "SET", "maxmemory", fmt::to_string(2 * kLargeFieldBytes)}));
    TRY(restore_with_users());
    if (has_limit) TRY(connection_.call({"CONFIG", "SET", "maxmemory", "0"}));
    return node_.mixer().audit(client_);
  }

 private:
  enum class Tool : uint8_t { kBackup, kRestore, kRestoreKeys };
  enum class Failing : uint8_t { kSomeConnections, kConnection, kRead, kOtherDiskCall };

  uint64_t draw(uint64_t lowest, uint64_t highest) { return machine_.draw(lowest, highest); }

  backup::SendOptions draw_sizes() { return {size_t{1} << draw(0, 10), size_t{1} << draw(4, draw(6, 16))}; }

  Result<void> run_tool(Tool tool, const backup::Access& access, GuardedDisk::Guard guard = {}) {
    GuardedDisk folder(env_, std::move(guard), kBackupDirectory);
    Env env = folder.env(env_.tuning);
    has_warned_ = false;
    const backup::Progress progress{.warn = [this](std::string_view /*sentence*/) { has_warned_ = true; }};
    if (tool == Tool::kBackup)
      TRY(backup::take(env, access, {.keep = 1}, progress));  // so each backup removes files
    else if (tool == Tool::kRestore)
      TRY(backup::restore(env, access, draw_sizes(), progress));
    else
      restored_keys_ = TRY(backup::restore_keys(env, access, choice_, draw_sizes(), progress)).restored;
    return {};
  }

  // A disk fails one call, or the network stays broken. If only some connections break, the command must go on.
  Result<void> run_with_failures(Tool tool) {
    const auto failing = static_cast<Failing>(draw(0, tool == Tool::kBackup ? 3 : 2));
    const uint64_t stride = failing == Failing::kRead ? 40 : 12;
    bool may_be_done = false;  // only the last reply may have been lost
    for (uint64_t fatal = draw(1, stride);;
         fatal += draw(1, failing == Failing::kOtherDiskCall ? 4 + fatal / 4 : stride + 2 * fatal)) {
      uint64_t steps = 0, breaks_left = failing == Failing::kSomeConnections ? draw(1, 6) : 0;
      const uint64_t between_breaks = uint64_t{4} << draw(0, 6);  // so that they reach the late phases, too
      backup::Access access = access_;
      access.connect = [&](const env::Address& address) -> Result<std::unique_ptr<env::Stream>> {
        return std::make_unique<BreakingStream>(TRY(access_.connect(address)), [&] {
          if (breaks_left > 0 && draw(0, between_breaks) == 0) return breaks_left-- > 0;
          if (failing != Failing::kConnection || ++steps < fatal) return false;
          access.retry.timeout = 0s;  // saves hundreds of equal attempts
          return true;
        });
      };
      access.retry.on_retry = [&](const Error& error) { machine_.tell("retrying after " + error.message); };
      const bool had_warned = has_warned_;
      Result<void> ended = run_tool(tool, access, [&](const DiskCall& call) -> Result<void> {
        if (failing != (call.reads_file() ? Failing::kRead : Failing::kOtherDiskCall) || ++steps != fatal) return {};
        return call.failure(call.reads_file() ? ErrorCode::kUnavailable : ErrorCode::kIo);
      });
      if (fails_with(ended, ErrorCode::kExists) && may_be_done) {
        has_warned_ = had_warned;
        return {};
      }
      may_be_done = failing == Failing::kConnection;
      if (ended || steps < fatal || ended.error().code == ErrorCode::kCorrupt) return ended;
      machine_.tell(ended.error().message);
      GuardedDisk folder(env_, nullptr, kBackupDirectory);
      if (tool != Tool::kBackup || !has_backup_) continue;
      if (const auto kept = backup::verify(folder, env_.scheduler, {}); !kept)
        return corrupt("a failed backup has spoilt the one before: {}", kept.error().message);
    }
  }

  Result<void> back_up_to_bucket(backup::Writers writers = backup::Writers::kAny) {
    const backup::Progress progress;
    backup::BucketWriter writer = TRY(backup::BucketWriter::open(bucket_, ++bucket_backups_, progress, writers));
    const backup::Catalogue taken =
        TRY(backup::take(env_, access_, {.keep = static_cast<uint32_t>(draw(1, 3))}, progress, writer)).catalogue;
    if (ids_by_generation_.try_emplace(taken.generation, taken.id()).first->second == taken.id()) return {};
    return corrupt("two backups have succeeded as generation {}", taken.generation);
  }

  Result<void> race_for_bucket() {
    bucket_.matches_bare_tags = draw(0, 1) == 0;
    bucket_.repeats = [this] { return draw(0, 5) == 0; };
    bucket_.travel = [this]() -> Result<void> {
      env_.clock.sleep_for(env_.scheduler, 1ms * draw(0, draw(0, 12) == 0 ? 300 : 1));
      return draw(0, 80) == 0 ? fail(ErrorCode::kIo, "the bucket does not answer") : Result<void>();
    };
    TRY(fiber::with_scope(env_.scheduler, [this](fiber::Scope& scope) -> Result<void> {
      for (uint64_t left = draw(2, 6); left > 0; --left) {
        scope.spawn("backup", [this] {
          Result<void> taken = back_up_to_bucket();
          return fails_with(taken, ErrorCode::kIo) || fails_with(taken, ErrorCode::kBusy) ? Result<void>() : taken;
        });
        env_.clock.sleep_for(env_.scheduler, 1ms * draw(0, 300));
        TRY(node_.take_steps(client_, 1));
      }
      return {};
    }));
    bucket_.travel = [] { return Result<void>(); };
    if (!ids_by_generation_.empty()) TRY(verify_bucket());
    if (draw(0, 2) == 0) TRY(back_up_while_files_vanish());
    TRY(back_up_to_bucket(static_cast<backup::Writers>(draw(0, 1))));
    const size_t needed = TRY(verify_bucket());
    if (TRY(bucket_.list(std::string(storage::kSortedDirectory))).size() == needed) return {};
    return corrupt("a backup leaves unused files in its bucket");
  }

  // The backup succeeds only if it needs no new file.
  Result<void> back_up_while_files_vanish() {
    bucket_.loses_files = true;
    Result<void> taken = back_up_to_bucket();
    bucket_.loses_files = false;
    if (!ids_by_generation_.empty()) TRY(verify_bucket());
    return fails_with(taken, ErrorCode::kIo) ? Result<void>() : taken;
  }

  // Returns the number of files.
  Result<size_t> verify_bucket() {
    if (bucket_.has_reused_name()) return corrupt("two backups have uploaded a file under the same name");
    GuardedDisk folder(env_, nullptr, kDownloadDirectory);
    Env env = folder.env(env_.tuning);
    const backup::Catalogue catalogue = TRY(backup::read_catalogue(bucket_));
    if (catalogue.generation < ids_by_generation_.rbegin()->first) return corrupt("a bucket has lost a generation");
    TRY(backup::download(env, bucket_, catalogue, {}));
    TRY(backup::verify(folder, env_.scheduler, {}));
    if (!catalogue.files().empty()) {
      TRY(folder.remove(catalogue.files().back().path()));
      if (TRY(backup::Folder::open(env)).commit(catalogue))
        return corrupt("a folder takes a catalogue without its files");
    }
    return TRY(catalogue.kept_files()).size();
  }

  Result<void> refuses(Tool tool, const backup::Access& access, std::string_view advice) {
    const Result<void> ended = run_tool(tool, access);
    if (fails_with(ended, ErrorCode::kRefused) && ended.error().message.contains(advice)) return {};
    return corrupt("a mistake is not refused with '{}': {}", advice,
                   ended ? "the command succeeds" : ended.error().message);
  }

  Result<void> make_mistake(uint64_t round) {
    constexpr uint64_t kAttemptsPerRound = 1000;
    const auto tool = static_cast<Tool>(draw(0, 1));
    switch (draw(0, 3)) {
      case 0: return refuses(tool, {.node = access_.node, .reply_timeout = access_.reply_timeout}, "--password");
      case 1: return refuses(tool, node_.access(env_, kWeakUser), "a backup needs");
      case 2:
        TRY(connection_.call({"MNEME.RESTORE", "BEGIN", fmt::to_string(round * kAttemptsPerRound), "2"}));
        TRY(connection_.call(
            {"MNEME.RESTORE", "PUT", fmt::to_string(round * kAttemptsPerRound), "restored", "0", "0", "in part"}));
        TRY(refuses(Tool::kRestore, access_, "a part of another backup"));
        if (const Result<void> taken = run_tool(Tool::kBackup, access_);
            taken || taken.error().code != ErrorCode::kBusy)
          return corrupt("a backup of a half-restored node is not refused as such");
        return error_of(connection_.call({"FLUSHALL"}));
      default: return {};
    }
  }

  // Calls `visit` for each key that matches, with its database selected.
  Result<void> visit_keys(const char* pattern, const std::function<Result<void>(const std::string&)>& visit) {
    for (size_t database = 0; database < limits::kDatabases; ++database) {
      TRY(connection_.call({"SELECT", fmt::to_string(database)}));
      const std::vector<std::string> keys = backup::texts_of(TRY(connection_.call({"KEYS", pattern})));
      for (const std::string& key : keys) TRY(visit(key));
    }
    return {};
  }

  // Each copy takes the place of its key, so the audit judges all copies. A copy may expire at any time.
  Result<void> rename_copies() {
    return visit_keys("copy:*", [&](const std::string& copy) -> Result<void> {
      return error_of(connection_.call({"RENAME", copy, copy.substr(choice_.prefix.size())}, {.error = "no such key"}));
    });
  }

  // The backup has the present keys, so the model need not know of the mistakes.
  Result<void> undo_mistakes() {
    using enum backup::KeyChoice::Mode;
    choice_.mode = draw(0, 1) == 0 ? kMissing : kReplace;
    choice_.prefix = choice_.mode == kMissing && draw(0, 2) == 0 ? "copy:" : "";
    uint64_t deleted = 0;
    TRY(visit_keys("*", [&](const std::string& key) -> Result<void> {
      if (draw(0, 2) == 0) return {};
      // A key that expires meanwhile is not restored, so the wrong value must expire with it.
      if (choice_.mode == kReplace && draw(0, 1) == 0 && TRY(connection_.call({"TYPE", key})).text != "hash")
        return error_of(connection_.call({"SET", key, "wrong", "XX", "KEEPTTL"}));
      ++deleted;
      return error_of(connection_.call({"DEL", key}));
    }));
    TRY(run_with_failures(Tool::kRestoreKeys));
    if (!choice_.prefix.empty())
      TRY(rename_copies());
    else if (choice_.mode == kMissing && restored_keys_ > deleted)
      return corrupt("{} missing keys were restored, but only {} deleted", restored_keys_, deleted);
    TRY(visit_keys("mneme-restore:*", [&](const std::string& key) -> Result<void> {
      if (TRY(connection_.call({"PTTL", key})).integer == -1) return corrupt("a restore leaves {} for ever", key);
      return error_of(connection_.call({"DEL", key}));
    }));
    return node_.mixer().audit(client_);
  }

  // A user that is gone must return. One that has changed must stay so, with a warning.
  Result<void> restore_with_users() {
    const bool is_changed = draw(0, 2) == 0;
    if (is_changed) TRY(connection_.call({"ACL", "SETUSER", kWeakUser, "+get"}));
    const protocol::Reply users = TRY(connection_.call({"ACL", "LIST"}));
    if (!is_changed) TRY(connection_.call({"ACL", "DELUSER", kWeakUser}));
    TRY(run_with_failures(Tool::kRestore));
    if (TRY(connection_.call({"ACL", "LIST"})) == users && has_warned_ == is_changed) return {};
    return corrupt("a restore leaves wrong users, or does not warn of exactly those that differ");
  }

  ToolMachine& machine_;
  ModelledNode& node_;
  const Mixer::Client& client_;
  Env& env_ = client_.env;
  Caller& connection_ = client_.caller;
  const backup::Access access_ = node_.access(env_);
  MemoryBucket bucket_;
  uint64_t bucket_backups_ = 0;                     // Counts the backups that have begun.
  std::map<uint64_t, uint64_t> ids_by_generation_;  // Only backups that have succeeded.
  backup::KeyChoice choice_;
  uint64_t restored_keys_ = 0;  // The result of the last successful restore_keys().
  bool has_backup_ = false;
  bool has_warned_ = false;  // Whether the last command has warned.
};

}  // namespace

Result<void> drill_backup(ToolMachine& machine, uint64_t rounds) {
  install(machine.disk(),
          {{kBackupDirectory, std::nullopt}, {kDownloadDirectory, std::nullopt}, {LoneNode::kDirectory, std::nullopt}});
  ModelledNode node(machine);
  return node.run([&](const Mixer::Client& client) -> Result<void> {
    BackupDrill drill(machine, node, client);
    for (uint64_t nth = 1; nth <= rounds; ++nth) TRY(drill.round(nth));
    return {};
  });
}

}  // namespace mneme::sim
