// The data of a table: its records, its runs and the keys that expire next. Store::clear() replaces all of it.
//
// A key is dirty while the files lack its last write. Dirty keys stay in memory, deleted ones as absent records, so the
// files are right about every key that has no record. Any other record may be evicted (evictor.h).
//
// The functions of this class keep the three parts consistent. None of them suspends or uses the meter.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>

#include "core/kv/table/expiry_window.h"
#include "core/kv/table/keyspaces.h"
#include "core/kv/table/runs.h"

namespace mneme::kv {

class TableContents {
 public:
  explicit TableContents(Cache& cache) : keys(cache.heap()), runs(cache), cache_(&cache) {}

  Keyspaces keys;
  Runs runs;
  ExpiryWindow expiries;

  // Puts `record` in the place of `old`, and updates totals and expiries, but not the runs. One of the two may be null.
  // The caller then owns `old`.
  void exchange(Space space, uint16_t slot_number, uint64_t hash, const Record* old, Record* record);
  // For entries that belong to no record. Journal::undo() takes back those that follow an undone step.
  storage::MemoryRunBuilder& entries() { return runs.changes.entries(); }
  // Update the bounds in Longest. note_value() is for a whole string, or for the name or value of a field.
  void note_value(size_t bytes) { note_longest({bytes, bytes}); }
  void note_large_string(size_t bytes) { note_longest({.value = bytes}); }

  // An absent record, which is dropped when it is no longer dirty.
  struct Grave {
    uint64_t hash;
    uint64_t version;
    Space space;
    uint16_t slot;
  };
  void add_grave(const Grave& grave) { graves_.push_back(grave); }
  bool has_graves() const { return !graves_.empty(); }
  void drop_graves(size_t max_graves);

  // Ends a flush. `run` has the entries of the frozen runs, or is nullopt if they had none to keep. Returns the files
  // of the frozen state.
  std::shared_ptr<const storage::Version> flushed(const Frozen& frozen, std::optional<storage::Run> run,
                                                  std::shared_ptr<const Summary> summary);
  // The parts of Table::freeze(), restore() and split() that are about the contents.
  void describe(Summary& summary) const;
  void restore(std::shared_ptr<const Summary> summary, std::shared_ptr<const storage::Version> files);
  void split(uint16_t at, const shard::SlotRules& rules, TableContents& to);
  // Adds a key to the runs, but not to the cache. For conversions: flush the table before it is used.
  void import(std::string_view key, const Value& value);

 private:
  void note_longest(Longest found) {
    longest_.raise({std::min(found.value, limits::kMaxValueBytes), std::min(found.entry, limits::kMaxValueBytes)});
    cache_->longest.raise(longest_);
  }

  Cache* cache_;
  std::deque<Grave> graves_;  // Roughly in the order of their versions.
  Longest longest_;
};

}  // namespace mneme::kv
