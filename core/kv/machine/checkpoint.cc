#include "core/kv/machine/checkpoint.h"

#include <fmt/format.h>

#include "core/kv/stored/layout.h"
#include "core/kv/table/table.h"
#include "core/store/probes.h"

namespace mneme::kv {

namespace {

// The slots are those of the state that is being written, not the shard's present ones: a split child without a
// checkpoint is recreated from its parent's.
storage::MergeOutput output_for(const Summary& summary, storage::FileStore& store, GroupId group, storage::Pace& pace) {
  storage::MergeOutput output{store, group, pace};
  if (!summary.ownership().is_everything())
    output.is_foreign = [ownership = summary.ownership()](std::string_view key) { return is_foreign(key, ownership); };
  return output;
}

Result<void> load_commits(StateMachine& machine, storage::MergeCursor& cursor) {
  std::string state;
  uint32_t parts = 0;
  TRY(cursor.seek(kCommitEntries));
  while (cursor.valid() && cursor.entry().key.starts_with(kCommitEntries)) {
    if (cursor.entry().kind == storage::EntryKind::kValue) {
      state += cursor.entry().value;
      ++parts;
    }
    TRY(cursor.next());
  }
  return parts > 0 ? machine.saver.restore_commits(state, parts) : Result<void>();
}

}  // namespace

Result<Checkpoint> flush(StateMachine& machine, Term term, storage::FileStore& store, GroupId group,
                         storage::Pace& pace) {
  const auto summary = std::make_shared<Summary>();
  const Frozen frozen = machine.saver.freeze(*summary);
  summary->term = term;
  summary->owner = store.owner();
  std::optional<storage::Run> run = TRY(storage::flush(frozen.layers, output_for(*summary, store, group, pace)));
  return Checkpoint{summary, machine.table().committed().flushed(frozen, std::move(run), summary)};
}

Result<void> spill(Table& table, storage::FileStore& store, GroupId group, storage::Pace& pace) {
  const auto summary = std::make_shared<Summary>();
  const Frozen frozen = table.freeze_for_spill(*summary);
  std::optional<storage::Run> run = TRY(storage::flush(frozen.layers, output_for(*summary, store, group, pace)));
  table.committed().flushed(frozen, std::move(run), summary);
  store.reached(Probe::entry_spilled);
  return {};
}

Result<bool> compact(Table& table, storage::Compactor& compactor, storage::FileStore& store, GroupId group,
                     storage::Pace& pace) {
  const std::shared_ptr<const Summary> summary = table.summary();
  if (!summary) return false;
  const std::optional<storage::MergeStep> step = compactor.plan(*table.files(), summary->entry_bytes);
  if (!step) return false;
  const storage::MergedStep merged = TRY(run_step(*step, output_for(*summary, store, group, pace)));
  if (auto files = apply_step(*table.files(), *step, merged)) table.committed().runs.compacted(std::move(files));
  store.reached(merged.rest ? Probe::merge_continued : Probe::merge_completed);
  return true;
}

Result<void> load(StateMachine& machine, Manifest manifest, storage::FileStore& store) {
  if (store.owner() && manifest.summary.owner != store.owner())
    return fail(ErrorCode::kCorrupt, "it belongs to another node");
  const storage::Layers layers{.files = TRY(storage::Version::open(store, manifest.runs))};
  const auto summary = std::make_shared<const Summary>(std::move(manifest.summary));
  machine.saver.restore(summary, layers.files);
  storage::MergeCursor cursor = layers.cursor();
  if (summary->scripts > 0) {
    TRY(cursor.seek(kScriptEntries));
    while (cursor.valid() && cursor.entry().key.starts_with(kScriptEntries)) {
      if (cursor.entry().kind == storage::EntryKind::kValue)
        machine.scripts().restore(cursor.entry().key.substr(kScriptEntries.size()), cursor.entry().value);
      TRY(cursor.next());
    }
  }
  if (summary->map_bytes > 0) {
    TRY(cursor.seek(kMapEntry));
    if (cursor.valid() && cursor.entry().key == kMapEntry) TRY(machine.saver.restore_map(cursor.entry().value));
  }
  if (summary->has_pages) TRY(load_commits(machine, cursor));  // Pages and locks came with the same cluster version.
  if (summary->sessions > 0) {
    TRY(cursor.seek(kSessionEntries));
    for (std::optional<uint64_t> id; cursor.valid() && (id = decode_session_key(cursor.entry().key));) {
      if (cursor.entry().kind == storage::EntryKind::kValue &&
          !machine.sessions().restore(SessionId(*id), cursor.entry().value))
        return fail(ErrorCode::kCorrupt, "checkpoint is damaged: a session is not valid");
      TRY(cursor.next());
    }
  }
  if (machine.digest() != summary->digest)
    return fail(ErrorCode::kCorrupt, "checkpoint is damaged: its contents do not match its digest");
  machine.saver.mark_saved();
  return {};
}

}  // namespace mneme::kv
