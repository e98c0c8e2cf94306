// The keys of a shard: a cache of records over sorted runs (core/storage). Table implements Store with these parts,
// each of which knows only parts above it:
//
//   TableContents      the data: records and totals (Keyspaces), Runs, and the ExpiryWindow
//   Evictor            takes records out of memory
//   DatabaseJournal    the databases that the running unit has cleared or swapped
//   Journal            the writes of the running unit; commit and undo
//   Residency          lookups, their misses, and the records that are loaded for them
//   Pager              the pages of large values that a unit needs
//   CollectionWriter   packed and large collections
//   StringWriter       whole and large strings
//
// Units. The state machine ends each command or transaction with a commit, or with an undo if it has missed:
//
//   table.begin_entry(index, log_time_ms);
//   table.put(key, value);                                    // the functions of Store
//   if (table.residency.has_missed()) table.journal.undo();   // load the misses, and begin again
//   else table.journal.commit();
//
// No write is blind: the totals need the record that is replaced.
//
// Determinism. Replicas that commit the same calls have the same totals, whatever they have in memory and in files.
//
// Lanes. No function suspends, except for a unit in a lane (core/kv/costs/lane.h), whose lookups wait for the files and
// never miss. While that unit is suspended, flushes, merges, loading and eviction go on: they see the files of the
// committed state, and leave the records that the unit has written or pinned (Meter::pin()) where they are.
#pragma once

#include <memory>

#include "core/kv/costs/value_set.h"
#include "core/kv/stored/summary.h"
#include "core/kv/table/cache.h"
#include "core/kv/table/collection_writer.h"
#include "core/kv/table/contents.h"
#include "core/kv/table/database_journal.h"
#include "core/kv/table/evictor.h"
#include "core/kv/table/journal.h"
#include "core/kv/table/residency.h"
#include "core/kv/table/store.h"
#include "core/kv/table/string_writer.h"

namespace mneme::kv {

class Table final : public Store {
  // Declared first, because the parts use them until they are destroyed.
  std::shared_ptr<Cache> cache_;
  WatchHistory watch_history_;

 public:
  explicit Table(std::shared_ptr<Cache> cache);
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  RestoreMark restore_mark;  // part of digest(); an undo does not change it, the commit of a clear() does
  TableContents contents;    // Includes the writes of the running unit; see committed().
  UseRecorder uses;
  Evictor evictor;
  DatabaseJournal database_journal;
  Journal journal;
  Residency residency;
  // If not null, receives the large collections that collection() returns, whether or not they had to be loaded.
  ValueSet* footprint = nullptr;
  // Tombstones passed by listings that found little else. Many make the replica compact.
  uint64_t passed_tombstones = 0;
  std::optional<Miss> loaded_flat;  // the last flat collection that was read from files; its leader converts it

  // --- Store

  std::optional<Head> head(std::string_view key) override;
  std::optional<Value> find(std::string_view key) override;
  std::optional<StringValue> string(std::string_view key) override;
  void expect(size_t count, const std::function<std::string_view(size_t)>& name) override;
  void restore_use(std::string_view key, KeyUse use) override {
    uses.note_restored(AccessTimes::hash_of(hash_of_key(key), database), use);
  }
  void put(std::string_view key, const Value& value) override;
  void patch(std::string_view key, std::span<const StringPatch> patches) override;
  void set_expiry(std::string_view key, int64_t expire_at_ms) override;
  void copy(std::string_view from, std::string_view to, uint8_t to_database) override;
  void rename(std::string_view from, std::string_view to) override;
  bool erase(std::string_view key) override;
  void clear() override;
  void clear_database() override;
  void swap_databases(uint8_t a, uint8_t b) override;
  DatabaseCounts counts(uint8_t of_database, int64_t now_ms) const override;
  LogIndex last_index() const override { return LogIndex(clock.index().value - (clock.in_entry() ? 1 : 0)); }
  LogIndex last_change(bool counts_values) const override {
    return counts_values ? journal.last_changes.of_values : journal.last_changes.of_names;
  }
  bool has_changed(std::string_view key, LogIndex index, bool existed) override;
  std::optional<CollectionView> collection(std::string_view key, Type type) override;
  bool set_field(std::string_view key, Type type, std::string_view name, std::string_view value) override;
  bool erase_field(std::string_view key, std::string_view name) override;
  void set_timed_field(std::string_view key, std::string_view name, std::optional<std::string_view> value,
                       int64_t deadline_ms) override;
  void fill(std::string_view key, Type type, size_t count, const std::function<FieldView(size_t)>& field) override;
  bool erase_ranks(std::string_view key, size_t begin, size_t end) override;

  // --- Entries

  // Moves log time forward, never back. Writes until end_entry() get a version that stands for `index`.
  void begin_entry(LogIndex index, int64_t log_time_ms);
  void end_entry() { clock.end_entry(); }
  // Removes expired keys and fields in the order of expiry and key, and commits that. Adds them to `expired`. Returns
  // the effort, which is 1 for a key or a short field, and at most `max_effort`. Stops early after a miss, after the
  // fields of one hash, or if the expiry window is used up.
  size_t sweep(size_t max_effort);
  // A lower bound on the time of the next sweep, or INT64_MAX if none is due. Sweeps stop at a locked key.
  int64_t next_sweep_ms() const;

  // Makes a flat collection paged.
  void convert(std::string_view key) { collections_.convert(hashed(key)); }

  // --- The state as a whole

  const std::shared_ptr<Cache>& cache() const { return cache_; }
  const Totals& totals() const { return contents.keys.totals(); }
  uint64_t digest() const;  // Covers all keys, and the database of each.
  Ownership ownership() const;
  // Like ownership(), but without the moved values, so it must not be used for pages.
  Ownership key_ownership() const {
    return {shard != nullptr && shard->begun() ? shard->slots : shard::SlotSet::all(), contents.keys.spaces,
            slot_rules};
  }
  // All entries as they are now, including those of the running unit; its pages only on request.
  storage::Layers snapshot(bool with_pages = false);

  // --- Files

  // `contents` before a clear() of the running unit. Flushes, merges and loading use these, because that unit may be
  // suspended, and undone later. Do not keep the reference over a suspension.
  TableContents& committed() { return database_journal.committed(); }
  // Both functions read committed().
  const std::shared_ptr<const storage::Version>& files() const {
    return database_journal.committed().runs.layers().files;
  }
  const std::shared_ptr<const Summary>& summary() const { return database_journal.committed().runs.summary(); }

  // Between two entries: begins a flush, which committed().flushed() ends. Fills in the table's part of `summary`.
  Frozen freeze(Summary& summary);
  // Between two units of an entry. No unit may run until flushed(). Fills in only what compaction needs.
  Frozen freeze_for_spill(Summary& summary);
  // Gives a new table the state of a checkpoint.
  void restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files);
  // Moves the slots from `at` on to `to`, which must be new. Both tables share the runs, so both must ignore the keys
  // of the other's slots in them. The log of `to` begins at index 1.
  void split(uint16_t at, Table& to);

 private:
  HashedKey hashed(std::string_view key) const { return HashedKey(key, contents.keys.spaces[database], slot_rules); }
  CollectionView view_of(std::string_view key, const Record& record);
  std::vector<std::string> reach_expired(std::string_view key, const Record& record, size_t count);
  size_t sweep_fields(const HashedKey& key, size_t max_effort);
  bool can_move(const HashedKey& key);
  void write_copy(const HashedKey& key, Record* old, const Record& source, int64_t expire_at_ms);

  Pager pager_;
  CollectionWriter collections_;
  StringWriter strings_;
};

}  // namespace mneme::kv
