// The keys of a shard: a cache of records over sorted runs (core/storage).
//
//   write -> record, noted in Changes -> sealed as a run in memory -> flushed as a run of files -> compacted
//
// A key is dirty while the files lack its last write. Dirty keys stay in memory, deleted ones as absent records, so the
// files are right about every key that has no record. Any other record may be evicted (cache.h).
//
// Units. The state machine ends each command or transaction with commit(), or with undo() if has_missed():
//
//   table.begin_entry(index, log_time_ms);
//   table.put(key, value);                        // the functions of Store
//   if (table.has_missed()) table.undo();         // load take_misses() (core/kv/stored/demand.h), and begin again
//   else table.commit();
//
// No write is blind: the totals need the record that is replaced. A key without a record counts as absent only if all
// keys of its slot are in memory, or if the filters of the files prove it.
//
// Determinism. Replicas that commit the same calls have the same totals, whatever they have in memory and in files.
//
// Lanes. No function suspends, except for a unit in a lane (core/kv/lane.h), whose lookups wait for the files and never
// miss. While that unit is suspended, flushes, merges, loading and eviction go on: they see the files of the committed
// state, and leave the records that the unit has written or pinned (Meter::pin()) where they are.
//
// Spills. A flush in the middle of an entry has some of the records of that entry's version. So each record also names
// the spill that it precedes. The number wraps around, which can only make a clean record seem dirty.
#pragma once

#include <deque>
#include <list>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/base/ids.h"
#include "core/base/recount.h"
#include "core/kv/store.h"
#include "core/kv/stored/summary.h"
#include "core/kv/table/cache.h"
#include "core/kv/table/changes.h"
#include "core/kv/table/expiry_window.h"
#include "core/kv/table/fields.h"
#include "core/kv/table/slots.h"
#include "core/shard/slot_set.h"
#include "core/storage/version.h"

namespace mneme::kv {

// How much of a key must be in memory.
enum class Need : uint8_t {
  kHead,      // enough to replace or delete it
  kValue,     // also a long value
  kElements,  // also the fields of a large collection
};

// A key with the numbers by which its record is found.
struct HashedKey {
  explicit HashedKey(std::string_view text, Space space = 0)
      : key(text), space(space), hash(hash_of_key(text)), slot(slot_of(text)) {}

  std::string_view key;
  Space space;
  uint64_t hash;
  uint16_t slot;
};

struct Miss {
  std::string key;
  Need need;
  Space space = 0;
};

// The state of a table between two units, on its way into files.
struct Frozen {
  storage::Layers layers;
  uint64_t lineage = 0;
  uint64_t version = 0;
  bool is_spill = false;  // the entry of that version has not ended
};

class Table final : public Store {
 public:
  explicit Table(std::shared_ptr<Cache> cache);
  ~Table() override;
  Table(const Table&) = delete;
  Table& operator=(const Table&) = delete;

  // --- Units (table.cc, table_collections.cc, table_databases.cc)

  std::optional<Head> head(std::string_view key) override;
  std::optional<Value> find(std::string_view key) override;
  void expect(size_t count, const std::function<std::string_view(size_t)>& name) override;
  void put(std::string_view key, const Value& value) override;
  void set_expiry(std::string_view key, int64_t expire_at_ms) override;
  void copy(std::string_view from, std::string_view to, uint8_t to_database) override;
  void rename(std::string_view from, std::string_view to) override;
  bool erase(std::string_view key) override;
  void clear() override;
  void clear_database() override;
  void swap_databases(uint8_t a, uint8_t b) override;
  LogIndex last_index() const override { return LogIndex(version_ - version_base_ - (in_entry_ ? 1 : 0)); }
  bool has_changed(std::string_view key, LogIndex index, bool existed) override;
  std::optional<CollectionView> collection(std::string_view key, Type type) override;
  bool set_field(std::string_view key, Type type, std::string_view name, std::string_view value) override;
  bool erase_field(std::string_view key, std::string_view name) override;
  void fill(std::string_view key, Type type, size_t count, const std::function<FieldView(size_t)>& field) override;
  bool erase_most_fields(std::string_view key, size_t begin, size_t end) override;

  // Moves log time forward, never back. Writes until end_entry() get a version that stands for `index`.
  void begin_entry(LogIndex index, int64_t log_time_ms);
  void end_entry() { in_entry_ = false; }
  // Updates wall_minus_log_ms(): a leader's wall clock showed `wall_ms` (greater than 0) at the current log time.
  void note_wall(int64_t wall_ms);
  bool has_missed() const { return !misses_.empty(); }
  std::vector<Miss> take_misses() { return std::exchange(misses_, {}); }
  // After each command, also of a script. Ends all views.
  void end_command();
  void commit();
  void undo(size_t savepoint = 0);
  // The large collections that collection() has returned, whether or not they had to be loaded.
  struct Footprint {
    std::set<uint64_t> keys;  // hash plus space
    uint64_t bytes = 0;
  };
  Footprint* footprint = nullptr;  // null: they are not noted

  // The running unit as it is now, for undo().
  size_t savepoint() {
    saved_generations_ = generations_;
    return saved_steps_ = steps_.size();
  }
  // Calls fn(hash_of_key()) for the keys that the running unit has written. True: it has also replaced a whole
  // database.
  template <class Fn>
  bool for_each_written(Fn fn) const {
    for (const Step& step : steps_)
      if (step.what == Step::What::kRecord) fn(step.hash);
    return !replaced_.empty();
  }

  // Removes up to `most` expired keys, those that expired first before others, ties by key, and commits that. Returns
  // their number. Stops early if has_missed() or lacks_expiries().
  size_t sweep(size_t most);
  // The expiry window is used up, and must be given the next keys from the runs.
  bool lacks_expiries() const;

  RestoreMark restore_mark;  // part of digest(); undo() does not change it, the commit of a clear() does

  // --- What is known without files

  const Totals& totals() const { return contents_->totals; }
  Totals totals_of_database(uint8_t number) const;
  std::vector<SlotTotals> slot_totals() const;  // as in a Summary
  uint64_t digest() const;                      // of all keys, and of the database of each
  const Spaces& spaces() const { return contents_->spaces; }
  Ownership ownership() const {
    return {shard != nullptr && shard->begun() ? shard->slots : shard::SlotSet::all(), spaces()};
  }
  // Null: the slot has no key and no record, or no database has that space any more.
  const Slot* find_slot(Space space, uint16_t slot) const { return contents_->find_slot(space, slot); }
  const ExpiryWindow& expiries() const { return contents_->expiries; }
  // No key expires earlier, including expired ones that are not removed yet. INT64_MAX: no key expires.
  int64_t first_expiry_ms() const { return contents_->expiries.first_ms(); }
  // The head of a key that exists and is in memory. For estimates; does not count as a use.
  std::optional<Head> peek(const HashedKey& key) const;
  std::optional<Head> peek(std::string_view key, uint8_t in_database = 0) const {
    return peek(HashedKey(key, spaces()[in_database]));
  }
  // The slot at which a split gives two shards of about equal bytes; nothing if `slots` has fewer than two.
  std::optional<uint16_t> middle_slot(const shard::SlotSet& slots) const;

  // --- The cache (table_cache.cc). Never call these while a unit runs, unless it is suspended.

  const std::shared_ptr<Cache>& cache() const { return cache_; }
  uint64_t resident_keys() const { return contents_->resident_keys; }
  bool is_resident() const { return resident_keys() == totals().keys; }
  // Whether a unit could use the key now without a miss.
  bool has(const HashedKey& key, Need need) const;
  Record* record_of(const HashedKey& key) const;  // null: there is none
  bool is_dirty(const Record& record) const;
  // Adds what the files say of a key, unless the table knows more. Between the look at has() and this call, lineage()
  // must be the same and the key must not have been evicted. `value`: nothing if the key is absent.
  void offer(const HashedKey& key, const std::optional<Value>& value, uint64_t version, Need need);
  // Adds the fields of a large collection, if the key still has this head.
  void offer(const HashedKey& key, const CollectionHead& head, std::unique_ptr<Fields> fields);
  uint64_t loading_work = 0;  // of all that was read for offer() on demand (work.h); differs between replicas
  uint64_t work() const { return meter.total() + loading_work; }
  void offer(ExpiryWindow next) { contents_->expiries = std::move(next); }

  struct Eviction {
    ptrdiff_t work = 0;     // records that may still be looked at
    bool progress = false;  // a record was evicted, or will be next time
  };
  // Evicts from the next few hundred records. False: a round over the table is complete.
  bool evict(Eviction& eviction);

  // --- The runs (table_runs.cc)

  // Changes when the runs stop being the continuation of earlier ones, as by clear().
  uint64_t lineage() const { return committed().lineage; }
  const std::shared_ptr<const storage::Version>& files() const { return committed().layers.files; }
  // The state that files() hold; null: none. No manifest may have the summary of a spill.
  const std::shared_ptr<const Summary>& summary() const { return committed().summary; }
  // All entries as they are now, including those of the running unit. The second function changes nothing at all.
  storage::Layers snapshot();
  storage::Layers observed_snapshot() const;
  // Has all elements of the collections whose fields are not in memory.
  storage::Layers layers_for_loading() { return steps_.empty() ? snapshot() : committed().layers; }
  // Puts the changes into runs. Between two units; a unit in a lane needs that first.
  void seal();
  // For entries that belong to no key. Never while a unit runs.
  storage::MemoryRunBuilder& entries() { return contents_->changes.entries(); }
  // Memory of the running unit that the heap does not count.
  size_t unit_bytes() const {
    return contents_->changes.memory_bytes() + steps_.size() * sizeof(Step) + meter.borrowed();
  }
  size_t unflushed_bytes() const { return contents_->run_bytes + contents_->changes.bytes(); }
  // Keys that entries have used since the last freeze(), and that a replay of these entries would have to load.
  size_t cold_keys() const { return cold_keys_; }

  // Between two entries. Fills in the table's part of `summary`.
  Frozen freeze(Summary& summary);
  // Between two units of an entry. No unit may run until flushed(). Fills in only what compaction needs.
  Frozen freeze_for_spill(Summary& summary);
  // `run` has the frozen runs from memory; nothing: they had no entry to keep. Returns the files of the frozen state.
  std::shared_ptr<const storage::Version> flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                  std::shared_ptr<const Summary> summary);
  // `files` have the same keys as files().
  void compacted(std::shared_ptr<const storage::Version> files) { committed().layers.files = std::move(files); }
  // Gives a new table the state of a checkpoint.
  void restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files);
  // Adds a key to the runs, but not to the cache. For conversions: flush the table before it is used.
  void import(std::string_view key, const Value& value);
  // Moves the slots from `at` on to `to`, which must be new. Both tables share the runs, so both must ignore the keys
  // of the other's slots in them. The log of `to` begins at index 1.
  void split(uint16_t at, Table& to);

 private:
  friend Recount;

  // An absent record, which is dropped when it is no longer dirty.
  struct Grave {
    uint64_t hash;
    uint64_t version;
    Space space;
    uint16_t slot;
  };

  // The keys of one space.
  struct Keyspace {
    Space space = 0;
    std::unique_ptr<Slots> slots;  // null: the space is not used yet
    Totals totals;                 // the sum over the slots
  };
  // Everything that clear() replaces.
  struct Contents {
    explicit Contents(Cache& cache);
    ~Contents();

    const Keyspace* find(Space space) const {
      const size_t place = place_of_space(space);
      return place < keyspaces.size() && keyspaces[place].slots && keyspaces[place].space == space ? &keyspaces[place]
                                                                                                   : nullptr;
    }
    Slot* find_slot(Space space, uint16_t slot) const {
      const Keyspace* keyspace = find(space);
      return keyspace != nullptr ? keyspace->slots->find(slot) : nullptr;
    }
    Keyspace& make(Space space);  // a database has that space
    // Adds to the totals of the slot and to the sums.
    Slot& add(Space space, uint16_t slot, const Totals& change);

    Heap& heap;
    uint64_t lineage;
    Spaces spaces;
    std::vector<Keyspace> keyspaces;  // by place_of_space(), up to the last one in use
    Totals totals;                    // the sum over all slots,
    uint64_t resident_keys = 0;       // and the same for this
    ExpiryWindow expiries;
    std::deque<Grave> graves;
    Changes changes;
    storage::Layers layers;
    size_t run_bytes = 0;          // of layers.recent
    size_t frozen_runs = 0;        // so many of layers.recent are being flushed
    uint64_t flushed_version = 0;  // records with a higher version are dirty, except:
    uint64_t spilled_version = 0;  // of these, only the ones that have the current `spill`
    uint8_t spill = 1;             // see Record::spill
    size_t longest_value = 0;
    std::shared_ptr<const Summary> summary;
  };
  // What clear(), clear_database() or swap_databases() has replaced.
  struct Replaced {
    std::unique_ptr<Contents> contents;  // of clear(), which needs nothing else
    Spaces spaces;
    LogIndex swapped;
    Keyspace keyspace;  // of clear_database(), as are the rest
    uint64_t resident_keys = 0;
    std::set<ExpiryWindow::Item> expiries;
  };

  // One step of the running unit. The step owns what it has replaced.
  struct Step {
    enum class What : uint8_t { kRecord, kField, kDatabases };
    What what = What::kRecord;
    uint8_t database = 0;
    uint16_t slot = 0;
    Space space = 0;
    uint64_t hash = 0;
    size_t entries = 0;     // in Changes::entries() before the step
    Record* old = nullptr;  // may be null
    Record* record = nullptr;
    Fields* fields = nullptr;    // counts as one of its records
    Field* old_field = nullptr;  // one of the two may be null
    Field* field = nullptr;
  };
  enum class Elements : uint8_t { kDrop, kKeep };  // what becomes of the old record's elements in the runs

  void notify_replacement(const HashedKey& key, const Record* old, const Record* record);
  HashedKey hashed(std::string_view key) const { return HashedKey(key, spaces()[database]); }
  LogIndex entry_index() const { return LogIndex(version_ - version_base_); }
  Contents& committed() const;  // contents_ before a clear() of the running unit
  // Null: the key has no record. Notes a miss unless has(key, need). Checks the meter first.
  Record* look_up(const HashedKey& key, Need need);
  void note_miss(const HashedKey& key, const Record* record, Need need);
  Record* load_in_lane(const HashedKey& key, Need need);
  void use(const HashedKey& key, const Record* record, Need need);
  void spend_on_step();
  // Null also if the key is absent or expired, or after a miss of this key.
  Record* live_record(const HashedKey& key, Need need);
  bool is_live(const Record* record) const;
  bool suffices(const HashedKey& key, const Slot* slot, const Record* record, Need need) const;
  void note_value(size_t bytes);
  void write(const HashedKey& key, Record* old, const Value& value, Fields* fields = nullptr);
  void write_copy(const HashedKey& key, Record* old, const Record& source, int64_t expire_at_ms);
  void replace(const HashedKey& key, Record* old, Record* record, Elements elements = Elements::kDrop);
  void exchange(Space space, uint16_t slot, uint64_t hash, const Record* old, Record* record);
  bool change_packed(const HashedKey& key, Record* old, Type type, std::string_view name,
                     std::optional<std::string_view> value);
  void add_field(FieldsBuilder& fields, CollectionHead& head, FieldView field);
  Fields* finish(FieldsBuilder& fields);
  void write_large(const HashedKey& key, Record* old, const CollectionView& source, int64_t expire_at_ms,
                   std::pair<size_t, size_t> left_out = {});
  bool change_field(const HashedKey& key, Record& record, std::string_view name, std::optional<std::string_view> value);
  void cache_record(const HashedKey& key, Record* old, Record* record);
  Replaced& begin_replacing();
  void undo_replacing();
  void commit_replacing();
  void drop_graves(size_t most);
  size_t seal_part();  // returns its bytes; 0: there are no changes

  std::shared_ptr<Cache> cache_;
  Heap& heap_;
  std::list<Table*>::iterator in_cache_;
  std::unique_ptr<Contents> contents_;
  uint64_t version_base_ = 0;  // version minus log index; a split child continues the versions of its parent
  uint64_t version_ = 0;       // of the current or last entry
  uint64_t generations_ = 0;   // given to collections so far
  bool in_entry_ = false;
  WatchHistory watch_history_;
  // The running unit.
  std::deque<Step> steps_;
  size_t lightened_steps_ = 0;      // that end_command() has seen
  size_t saved_steps_ = 0;          // at the last savepoint(); these steps must stay as they are
  uint64_t saved_generations_ = 0;  // a collection of a later generation is undone as a whole
  std::vector<Replaced> replaced_;  // one for each kDatabases
  std::vector<Miss> misses_;
  // For cold_keys().
  uint64_t frozen_version_ = 0;
  size_t cold_keys_ = 0;
  uint64_t last_cold_hash_ = 0;
  // The hand of the clock.
  size_t evicted_place_ = 0;
  size_t evicted_slot_ = 0;
  size_t evicted_part_ = 0;
  size_t pinned_met_ = 0;        // records of a suspended unit, since the hand last rested or began a round
  uint64_t evict_again_at_ = 0;  // a value of work()
};

}  // namespace mneme::kv
