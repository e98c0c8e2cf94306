#include "core/backup/restore_keys.h"

#include <fmt/format.h>

#include "core/backup/numbered_commands.h"
#include "core/backup/restore_target.h"
#include "core/backup/value_parts.h"
#include "core/base/printable.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/rows/text.h"
#include "core/kv/upkeep/eviction.h"

namespace mneme::backup {

namespace {

using kv::KeyRestored;

constexpr int64_t kTemporaryLifeMs = 600'000;  // A temporary key's time to live, which each part renews.
constexpr uint64_t kKeysPerProgress = 1024;

// KEYS: the temporary and the final name. ARGV: the mode, the expiry, and whether there is a placeholder.
// Returns a KeyRestored.
constexpr std::string_view kRenameScript = R"(
if redis.call('persist', KEYS[1]) == 0 then return redis.error_reply('ERR a temporary key has vanished') end
if ARGV[3] == 'true' then redis.call('hdel', KEYS[1], KEYS[1]) end
if ARGV[2] ~= '0' then redis.call('pexpireat', KEYS[1], ARGV[2]) end
if redis.call('exists', KEYS[1]) == 0 then return -1 end
if ARGV[1] == 'MISSING' and redis.call('exists', KEYS[2]) == 1 then
  redis.call('unlink', KEYS[1])
  return 0
end
redis.call('rename', KEYS[1], KEYS[2])
return 1)";

std::string hash_tag_for(std::string_view key, const shard::SlotRules& rules) {
  const uint16_t slot = rules.slot_of(key);
  for (uint32_t number = 0;; ++number)
    if (std::string tag = fmt::format("{{{}}}", number); rules.slot_of(tag) == slot) return tag;
}

bool is_chosen(const KeyChoice& choice, const SavedKey& key) {
  return choice.database.value_or(key.database) == key.database &&
         (choice.pattern == "*" || kv::glob_matches(choice.pattern, key.name));
}

Result<void> check_room(Env& env, RemoteCluster& cluster, const KeyChoice& choice, const Catalogue& generation) {
  if (choice.mode != KeyChoice::Mode::kReplace) {
    const TargetState target = TRY(ask_state(cluster));
    if (choice.mode == KeyChoice::Mode::kEmptyCluster)
      TRY(check_target({.keys = target.keys, .open = target.open}, /*backup=*/1));
    // It is not known yet which of the chosen keys are missing.
    if (target.keys > 0) return {};
  }
  return check_max_data(env, cluster, generation, std::bind_front(is_chosen, std::cref(choice)));
}

class KeySender {
 public:
  KeySender(Env& env, RemoteCluster& cluster, const KeyChoice& choice, const SendOptions& options, RestoredKeys& result)
      : env_(env), cluster_(cluster), choice_(choice), options_(options), result_(result) {}

  Result<void> run(const Progress& progress);

 private:
  bool replaces() const { return choice_.mode == KeyChoice::Mode::kReplace; }
  std::string_view mode() const { return replaces() ? "REPLACE" : "MISSING"; }
  int64_t cluster_time_ms() const { return began_ms_ + (env_.clock.now() - began_) / 1ms; }
  Result<void> send_key(ShardReader& reader, const SavedKey& key, const kv::Summary& summary);
  Result<void> send_part(const SavedKey& key, ValuePart& part, bool is_last);
  Result<void> expect_reply();
  Result<void> send_window();

  Env& env_;
  RemoteCluster& cluster_;
  const KeyChoice& choice_;
  const SendOptions& options_;
  RestoredKeys& result_;
  NumberedCommands commands_{env_.clock, cluster_};
  std::vector<std::string> waiting_;  // the key of each command in the window
  std::string name_;                  // The name that the key being sent gets in the cluster.
  std::string temporary_;             // the name of the large value that is being built, if any
  Instant began_;
  int64_t began_ms_ = 0;  // The cluster's wall clock at began_.
};

Result<void> KeySender::run(const Progress& progress) {
  const std::vector<std::string> time = texts_of(TRY(cluster_.call({"TIME"})));
  began_ = env_.clock.now();
  began_ms_ = 1000 * std::clamp<int64_t>(parse_integer(time.empty() ? "" : time.front()).value_or(0), 0,
                                         limits::kMaxTimeMs / 1000);
  for (const SavedShard& saved : result_.catalogue.shards) {
    const kv::Summary& summary = saved.manifest.summary;
    ShardReader reader(env_.disk, env_.scheduler, saved);
    TRY(reader.open());
    uint64_t keys = 0;
    TRY(reader.visit_keys([&](const SavedKey& key) {
      if (keys++ % kKeysPerProgress == 0) progress.advanced(Phase::kRestoring, saved.group, keys, summary.keys);
      return is_chosen(choice_, key) ? send_key(reader, key, summary) : Result<void>();
    }));
  }
  return send_window();
}

Result<void> KeySender::send_key(ShardReader& reader, const SavedKey& key, const kv::Summary& summary) {
  const int64_t to_unix_ms = summary.wall_minus_log_ms;
  if (const int64_t end_ms = key.value.end_ms();
      end_ms != 0 && (end_ms <= summary.log_time_ms || kv::shifted_expiry(end_ms, to_unix_ms) <= cluster_time_ms())) {
    ++result_.expired;
    return {};
  }
  name_.assign(choice_.prefix).append(key.name);
  if (choice_.is_dry_run && key.database >= cluster_.map().settings().databases) {
    ++result_.restored;  // the cluster would get this database
    return {};
  }
  if (choice_.is_dry_run) {
    TRY(commands_.begin(key.database));
    commands_.window().add({"EXISTS", name_});
    return expect_reply();
  }
  if (kv::is_large(key.value.kind) && !replaces()) {  // only saves work
    client::Commands request;
    request.add({"SELECT", fmt::to_string(int{key.database})}).add({"EXISTS", name_});
    if (TRY(cluster_.execute(request)).integer != 0) {
      ++result_.existing;
      return {};
    }
  }
  const std::string expiry = fmt::to_string(kv::shifted_expiry(key.value.expire_at_ms, to_unix_ms));
  TRY(visit_parts(reader, key, to_unix_ms, options_.command_bytes, [&](ValuePart& part, bool is_last) -> Result<void> {
    if (!is_last || !temporary_.empty()) return send_part(key, part, is_last);
    TRY(commands_.begin(key.database));
    part.move_to(commands_.window(),
                 {"MNEME.RESTORE", "KEY", mode(), name_, fmt::to_string(static_cast<int>(key.value.kind)), expiry});
    return {};
  }));
  if (temporary_.empty()) return expect_reply();
  TRY(commands_.begin(key.database));
  commands_.window().add({"EVAL", kRenameScript, "2", std::exchange(temporary_, ""), name_, mode(), expiry,
                          fmt::to_string(kv::is_timed(key.value.kind))});
  TRY(expect_reply());
  return send_window();  // the next chosen key may come after the temporary one has expired
}

// Only the first part creates the temporary key, so a value that has lost a part is never renamed.
Result<void> KeySender::send_part(const SavedKey& key, ValuePart& part, bool is_last) {
  const bool is_first = temporary_.empty();
  if (is_first) TRY(send_window());
  TRY(commands_.begin(key.database));
  if (is_first)
    temporary_ = fmt::format("{}{}:{}", kv::kRestorePrefix, hash_tag_for(name_, cluster_.map().slot_rules()),
                             commands_.id_of_command());
  if (is_first && kv::is_timed(key.value.kind)) {  // a placeholder keeps the hash when its first fields expire
    part.add(temporary_);
    part.add(kv::TimedValue().encoded());
  }
  part.move_to(commands_.window(), {"MNEME.RESTORE", "KEY", is_first ? "REPLACE" : "MORE", temporary_,
                                    fmt::to_string(static_cast<int>(key.value.kind)),
                                    fmt::to_string(cluster_time_ms() + kTemporaryLifeMs)});
  if (!is_first && !is_last && !commands_.is_full(options_.window_bytes)) return {};
  const std::vector<int64_t> replies = TRY(commands_.send());
  if (std::ranges::count(replies, static_cast<int64_t>(KeyRestored::kYes)) == std::ssize(replies)) return {};
  return fail(ErrorCode::kRefused,
              fmt::format("the temporary key for '{}' was deleted, or has expired", printable(name_, 200)));
}

Result<void> KeySender::expect_reply() {
  waiting_.emplace_back(name_);
  return commands_.is_full(options_.window_bytes) ? send_window() : Result<void>();
}

Result<void> KeySender::send_window() {
  const std::vector<int64_t> replies = TRY(commands_.send());
  for (size_t nth = 0; std::string& name : std::exchange(waiting_, {})) {
    const int64_t reply = replies[nth++];
    const bool is_restored =
        choice_.is_dry_run ? replaces() || reply == 0 : reply == static_cast<int64_t>(KeyRestored::kYes);
    const bool has_expired = reply == static_cast<int64_t>(KeyRestored::kExpired);
    ++(is_restored ? result_.restored : has_expired ? result_.expired : result_.existing);
    if (is_restored && result_.examples.size() < RestoredKeys::kExamples) result_.examples.push_back(std::move(name));
  }
  return {};
}

}  // namespace

Result<RestoredKeys> restore_keys(Env& env, const Access& access, const KeyChoice& choice, const SendOptions& options,
                                  const Progress& progress) {
  RestoredKeys result{TRY(TRY(Catalogue::read(env.disk)).only_generation(options.generation))};
  TRY(verify_generation(env.disk, env.scheduler, result.catalogue, progress));
  if (!options.accepts_partial) TRY(result.catalogue.check_complete());
  RemoteCluster cluster(env, access);
  TRY(cluster.open());
  TRY(check_room(env, cluster, choice, result.catalogue));
  if (!choice.is_dry_run)
    TRY(cluster.provide_databases(choice.database ? *choice.database + size_t{1} : result.catalogue.databases()));
  const Result<void> sent = KeySender(env, cluster, choice, options, result).run(progress);
  if (sent) return result;
  return fail(
      sent.error().code,
      sent.error().message +
          (choice.is_dry_run ? "" : "; each key is restored whole or not at all, and the command can be repeated"));
}

}  // namespace mneme::backup
