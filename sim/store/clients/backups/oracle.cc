#include "sim/store/clients/backups/oracle.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/backup/reader.h"
#include "core/kv/commands/restore/stored_form.h"
#include "core/kv/pages/field.h"
#include "core/kv/rows/text.h"
#include "sim/store/cluster/difference.h"
#include "sim/store/model/words.h"

namespace mneme::sim {

namespace {

// A restored shard has converted all times by its mark, whatever wall clocks have shown since.
int64_t unix_minus_log_ms(const kv::Summary& summary) {
  return summary.restore_mark.attempt != 0 ? summary.restore_mark.wall_minus_log_ms : summary.wall_minus_log_ms;
}

// Hashes a key's value without the fields that have a deadline, which go to `on_timed`. Returns 0 if no field is left.
Result<uint64_t> hash_of_saved(backup::ShardReader& reader, const backup::SavedKey& key, int64_t to_unix_ms,
                               const std::function<void(std::string_view name, kv::TimedValue)>& on_timed) {
  if (kv::is_whole_string(key.value.kind)) return xxh3(key.value.bytes, static_cast<uint64_t>(key.value.kind));
  if (kv::is_string(key.value.kind)) {  // a restore may change its form
    std::string bytes(kv::CollectionHead::decode(key.value.bytes).length, '\0');
    TRY(reader.visit_fields(key, [&](kv::FieldView chunk) -> Result<void> {
      bytes.replace(kv::leading_number(chunk.name), chunk.value.size(), chunk.value);
      return {};
    }));
    return xxh3(bytes, static_cast<uint64_t>(kv::Kind::kString));
  }
  const kv::Kind kind = key.value.kind;
  uint64_t sum = 0;
  std::string buffer;
  TRY(reader.visit_fields(key, [&](kv::FieldView field) -> Result<void> {
    const kv::TimedValue timed = kv::is_timed(kind)
                                     ? kv::TimedValue::decode(field.value)
                                     : kv::TimedValue{0, kv::shifted_value(kind, field, to_unix_ms, buffer)};
    if (timed.deadline_ms != 0)
      on_timed(field.name, timed);
    else
      sum += xxh3(timed.value, xxh3(field.name, static_cast<uint64_t>(kv::type_of(kind))));
    return {};
  }));
  return sum;
}

}  // namespace

Result<void> judge_backup(const backup::Catalogue& catalogue, const AgreedLogs& logs, const LogEnds& at_start) {
  for (const backup::SavedShard& saved : catalogue.shards) {
    const kv::Summary& summary = saved.manifest.summary;
    const std::string what = fmt::format("the backup has shard {} at index {}", saved.group, summary.index);
    const auto log = logs.groups.find(saved.group);
    const bool has_difference = logs.differed.contains(saved.group) && is_different(summary.script_time_us);
    if (log == logs.groups.end() || summary.index.value - 1 >= log->second.size() ||
        (log->second[summary.index.value - 1].digest != summary.digest && !has_difference))
      return fail(ErrorCode::kCorrupt, what + ", but no replica had that state there");
    if (const auto end = at_start.find(saved.group); end != at_start.end() && summary.index < end->second)
      return corrupt("{}, but index {} was applied before the backup began", what, end->second);
  }
  return {};
}

Result<BackupContents> read_contents(Env& env) {
  BackupContents contents{.catalogue = TRY(backup::Catalogue::read(env.disk))};
  uint64_t visited = 0;
  int64_t bank_total = 0;
  for (const backup::SavedShard& saved : contents.catalogue.shards) {
    const int64_t to_unix_ms = unix_minus_log_ms(saved.manifest.summary);
    backup::ShardReader reader(env.disk, env.scheduler, saved);
    TRY(reader.open());
    TRY(reader.visit_keys([&](const backup::SavedKey& key) -> Result<void> {
      ++visited;
      if (key.name.starts_with(kBankOverShards) && kv::is_whole_string(key.value.kind))
        bank_total += parse_integer(key.value.bytes).value_or(0);
      const int64_t expiry = key.value.expire_at_ms;
      if (expiry != 0 && expiry <= saved.manifest.summary.log_time_ms) return {};
      // A field with a deadline counts like a key of its own, which the hash tag keeps in its slot.
      const uint64_t hash =
          TRY(hash_of_saved(reader, key, to_unix_ms, [&](std::string_view name, kv::TimedValue timed) {
            const int64_t end_ms = kv::earlier_expiry(expiry, timed.deadline_ms);
            if (end_ms > saved.manifest.summary.log_time_ms)
              contents.keys[{key.database, fmt::format("{} field {}", key.name, name)}] = {
                  xxh3(timed.value), kv::shifted_expiry(end_ms, to_unix_ms)};
          }));
      if (hash != 0)
        contents.keys[{key.database, std::string(key.name)}] = {hash, kv::shifted_expiry(expiry, to_unix_ms)};
      return {};
    }));
    for (const auto& [name, script] : reader.scripts()) {
      if (script.order != 0) continue;
      const bool is_script = kv::ScriptTable::is_script(name);
      const std::string entry = is_script ? name : name + *script.source;
      ++contents.loaded_scripts[entry];
      if (is_script || &saved == &contents.catalogue.shards.front()) contents.scripts_to_restore.insert(entry);
    }
  }
  if (visited != contents.catalogue.keys()) return corrupt("the reader of a backup leaves out keys");
  if (bank_total != 0) return corrupt("the accounts in the backup have a total of {}, not 0", bank_total);
  return contents;
}

Result<void> judge_restore(const BackupContents& saved, const BackupContents& restored) {
  auto wrong_key = [](std::string_view how, const std::pair<int, std::string>& name) {
    return corrupt("the restored cluster {} {:?} in database {}", how, name.second, name.first);
  };
  for (const auto& [name, key] : restored.keys)
    if (const auto old = saved.keys.find(name); old == saved.keys.end() || old->second != key)
      return wrong_key("differs from the backup at", name);
  for (const auto& [name, key] : saved.keys) {
    const uint16_t slot = restored.catalogue.shards.front().manifest.summary.shard.rules.slot_of(name.second);
    const kv::Summary& shard = restored.catalogue.shard_of(slot).manifest.summary;
    const bool has_expired = key.expiry_ms != 0 && key.expiry_ms <= shard.log_time_ms + unix_minus_log_ms(shard);
    if (!has_expired && !restored.keys.contains(name)) return wrong_key("lacks", name);
  }
  std::map<std::string, size_t> scripts;
  for (const std::string& entry : saved.scripts_to_restore) scripts[entry] = restored.catalogue.shards.size();
  if (scripts != restored.loaded_scripts) return corrupt("the restored cluster has other scripts");
  for (const std::string& user : saved.catalogue.users)
    if (!user.starts_with("user default ") && std::ranges::count(restored.catalogue.users, user) == 0)
      return fail(ErrorCode::kCorrupt, "the restored cluster lacks the " + user);
  for (const backup::SavedShard& shard : restored.catalogue.shards)
    if (shard.manifest.summary.restore_mark.is_open) return corrupt("shard {} still accepts the restore", shard.group);
  return {};
}

}  // namespace mneme::sim
