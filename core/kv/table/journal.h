// Makes the writes of the running unit, and keeps what they replace until the unit is committed or undone.
//
//   journal.write(key, old, value);
//   const size_t savepoint = journal.savepoint();
//   journal.erase(other_key, other_old);
//   journal.undo(savepoint);   // takes back only the second write
//   journal.commit();
//
// Writes charge the meter, but never suspend or throw. In a lane, commit() and undo() may pause.
#pragma once

#include <deque>
#include <list>
#include <string_view>

#include "core/kv/pages/fields.h"
#include "core/kv/table/contents.h"
#include "core/kv/table/database_journal.h"
#include "core/kv/table/unit_context.h"
#include "core/kv/table/uses/use_recorder.h"

namespace mneme::kv {

// Numbers the large collections of a table (Generation::serial()).
struct Generations {
  uint64_t last = 0;   // The highest number so far. An undo does not lower it.
  uint64_t saved = 0;  // a collection of a later generation is undone as a whole, so its new fields need no steps

  void save() { saved = last; }
};

class Journal {
 public:
  // All arguments outlive this object.
  Journal(Cache& cache, UnitContext& context, TableContents& contents, DatabaseJournal& databases,
          WatchHistory& watch_history, UseRecorder& uses)
      : cache_(cache),
        context_(context),
        contents_(contents),
        databases_(databases),
        watch_history_(watch_history),
        uses_(uses) {}
  ~Journal() { undo(); }
  Journal(const Journal&) = delete;
  Journal& operator=(const Journal&) = delete;

  Generations generations;
  // The last entry that has changed any key, and the last that has created or removed one. After a restart, these may
  // be later than on other replicas.
  struct LastChanges {
    LogIndex of_values;
    LogIndex of_names;
  } last_changes;

  // These three replace `old`, the result of Residency::look_up(). Never call them after a miss.
  enum class Elements : uint8_t { kDrop, kKeep };  // what becomes of the old record's elements in the runs
  void write(const HashedKey& key, Record* old, const Value& value, Fields* fields = nullptr) {
    replace(key, old, Record::make(cache_.heap(), key.key, value, context_.clock.version(), fields));
  }
  void write_copy(const HashedKey& key, Record* old, const Record& source, int64_t expire_at_ms) {
    replace(key, old, Record::make_copy(cache_.heap(), key.key, source, expire_at_ms, context_.clock.version()));
  }
  void erase(const HashedKey& key, Record* old, Elements elements = Elements::kDrop) {
    replace(key, old, Record::make_absent(cache_.heap(), key.key, context_.clock.version()), elements);
  }
  // The caller has put `field` in the place of `old`, which the journal now owns. One of the two may be null.
  void add_field_step(Fields& fields, Fields::Replaced old, Field* field);
  // Like add_field_step(), for an item in the tree of deadlines.
  void add_deadline_step(Fields& fields, Field* old, Field* item);
  // The caller has taken fields out of the tree by name, with FieldTree::exchange_range().
  struct Cut {
    OwnedFieldKey from;
    OwnedFieldKey to;
    TreePage subtree;
  };
  void add_cut_step(Fields& fields, Cut cut);
  // The caller has made flat fields paged.
  void add_conversion_step(Fields& fields) { add_step(Step::What::kConversion, fields); }
  // Call this before each change by the DatabaseJournal.
  void add_database_step();

  // Call this after each command, also inside a script. Invalidates all views.
  void end_command();
  // Marks the current state of the running unit, for undo().
  size_t savepoint() {
    generations.save();
    return saved_steps_ = steps_.size();
  }
  void commit();
  void undo(size_t savepoint = 0);

  bool is_empty() const { return steps_.empty(); }
  // Memory of the running unit that the heap does not count.
  size_t unit_bytes() const {
    return contents_.runs.changes.memory_bytes() + steps_.size() * sizeof(Step) + context_.meter.borrowed();
  }
  // If the running unit has renamed the large collection in `record` to `name`, its name before the unit; else `name`.
  std::string_view first_name(std::string_view name, const Record* record) const;
  // Calls fn(hash_of_key()) for the keys that the running unit has written. Returns true if the unit has also replaced
  // a whole database.
  template <class Fn>
  bool for_each_written(Fn fn) const {
    for (const Step& step : steps_)
      if (step.what == Step::What::kRecord) fn(step.hash);
    return !databases_.is_empty();
  }
  // Calls fn(key, space) for the same keys, for some of them more than once.
  template <class Fn>
  void for_each_written_name(Fn fn) const {
    for (const Step& step : steps_)
      if (step.what == Step::What::kRecord) fn(step.record->key(), step.space);
  }

 private:
  // One step of the running unit. The step owns what it has replaced.
  struct Step {
    enum class What : uint8_t { kRecord, kField, kDeadline, kCut, kConversion, kDatabases };
    What what = What::kRecord;
    bool had_key = false;  // The key existed at some point between `old` and `record`.
    uint8_t database = 0;
    uint16_t slot = 0;
    Space space = 0;
    uint64_t hash = 0;
    size_t entries = 0;     // Changes::entry_count() before the step.
    Record* old = nullptr;  // may be null
    Record* record = nullptr;
    Fields* fields = nullptr;    // The step counts in Fields::records.
    Fields::Replaced old_field;  // Either this or `field` may be null.
    Field* field = nullptr;
  };

  void replace(const HashedKey& key, Record* old, Record* record, Elements elements = Elements::kDrop);
  Step& add_step(Step::What what, Fields& fields);
  void undo_in_fields(const Step& step);
  void note_change(const Step& step);
  void note_for_copier(ChangedKeys& changed) const;
  void notify_replacement(const HashedKey& key, const Record* old, const Record* record);
  void note_use(const HashedKey& key, const Record* old, const Record* record);

  Cache& cache_;
  UnitContext& context_;
  TableContents& contents_;
  DatabaseJournal& databases_;  // has one change for each kDatabases
  WatchHistory& watch_history_;
  UseRecorder& uses_;
  std::deque<Step> steps_;
  std::list<Cut> cuts_;         // one for each kCut
  size_t lightened_steps_ = 0;  // The number of steps that end_command() has seen.
  size_t saved_steps_ = 0;      // The number of steps at the last savepoint(). These must stay as they are.
};

}  // namespace mneme::kv
