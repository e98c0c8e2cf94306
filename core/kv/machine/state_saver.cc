#include "core/kv/machine/state_saver.h"

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"

namespace mneme::kv {

void StateSaver::save_commits(bool has_other_runs) {
  const uint64_t digest = table_.commits.digest();
  const bool is_unchanged = saved_commits_.digest == digest;
  saved_commits_.digest = digest;
  if (is_unchanged && !has_other_runs) return;
  const std::string state = digest != 0 ? table_.commits.encoded() : std::string();
  const size_t part_bytes = table_.tuning->staged_bytes;
  const auto parts = static_cast<uint32_t>((state.size() + part_bytes - 1) / part_bytes);
  for (uint32_t part = 0; part < std::max(parts, saved_commits_.parts); ++part) {
    const uint32_t big_endian = std::byteswap(part);
    const std::string_view number(reinterpret_cast<const char*>(&big_endian), sizeof big_endian);
    if (part < parts)
      table_.contents.entries().add({kCommitEntries, number},
                                    {std::string_view(state).substr(part * part_bytes, part_bytes)});
    else
      table_.contents.entries().add({kCommitEntries, number}, {}, storage::EntryKind::kTombstone);
  }
  saved_commits_.parts = parts;
}

Result<void> StateSaver::restore_commits(std::string_view encoded, uint32_t parts) {
  if (!table_.commits.decode(encoded))
    return fail(ErrorCode::kCorrupt, "checkpoint is damaged: its locks are not valid");
  saved_commits_ = {table_.commits.digest(), parts};
  return {};
}

Frozen StateSaver::freeze(Summary& summary) {
  CHECK(!table_.clock.in_entry());
  save_commits(saved_lineage_ != table_.committed().runs.lineage());
  std::set<uint64_t> changed = sessions_.take_changed();
  std::set<std::string> changed_scripts = scripts_.take_changed();
  const uint64_t lineage = table_.committed().runs.lineage();
  // FLUSHALL has dropped all runs, or a split has given this machine those of another.
  if (saved_lineage_ != lineage) {
    saved_lineage_ = lineage;
    for (const auto& [id, session] : sessions_.all()) changed.insert(id);
    for (const auto& [sha, script] : scripts_.all()) changed_scripts.insert(sha);
    state_.is_map_unsaved_ = true;
  }
  for (const uint64_t id : changed) {
    if (const auto session = sessions_.all().find(id); session != sessions_.all().end())
      table_.contents.entries().add({session_key(id)}, {SessionTable::encode(session->second)});
    else
      table_.contents.entries().add({session_key(id)}, {}, storage::EntryKind::kTombstone);
  }
  for (const std::string& sha : changed_scripts) {
    if (const auto script = scripts_.all().find(sha); script != scripts_.all().end())
      table_.contents.entries().add({kScriptEntries, sha}, {ScriptTable::encode(script->second)});
    else
      table_.contents.entries().add({kScriptEntries, sha}, {}, storage::EntryKind::kTombstone);
  }
  const bool was_map_unsaved = state_.is_map_unsaved_;
  state_.is_map_unsaved_ = false;
  if (was_map_unsaved && state_.map_.cluster()) {
    std::string map;
    state_.map_.encode(map);
    table_.contents.entries().add({kMapEntry}, {map});
    saved_map_bytes_ = map.size();
  }
  summary = {.index = state_.applied_,
             .sessions = sessions_.size(),
             .digest = state_.digest(),
             .configuration = state_.configuration_,
             .shard = state_.shard_,
             .forgotten = sessions_.forgotten(),
             .map_bytes = saved_map_bytes_,
             .scripts = scripts_.all().size(),
             .script_time_us = scripts_.last_time_us};
  Frozen frozen = table_.freeze(summary);
  summary.entry_bytes += sessions_.bytes_used() + scripts_.bytes() + saved_map_bytes_;
  return frozen;
}

void StateSaver::restore(const std::shared_ptr<const Summary>& summary, std::shared_ptr<const storage::Version> files) {
  state_.applied_ = summary->index;
  state_.set_shard(summary->shard);
  state_.set_configuration(summary->configuration);
  scripts_.last_time_us = summary->script_time_us;
  sessions_.restore_forgotten(summary->forgotten);
  table_.restore(summary, std::move(files));
}

Result<void> StateSaver::restore_map(std::string_view encoded) {
  auto map = shard::Map::decode(encoded);
  if (!map) return fail(map.error().code, fmt::format("checkpoint's shard map: {}", map.error().message));
  if (!map->cluster()) return fail(ErrorCode::kCorrupt, "checkpoint is damaged: its shard map has no cluster id");
  state_.map_ = std::move(*map);
  state_.map_digest_.reset();
  state_.is_map_unsaved_ = true;
  saved_map_bytes_ = encoded.size();
  return {};
}

void StateSaver::mark_saved() {
  scripts_.take_changed();
  sessions_.take_changed();
  state_.is_map_unsaved_ = false;
  saved_lineage_ = table_.committed().runs.lineage();
}

}  // namespace mneme::kv
