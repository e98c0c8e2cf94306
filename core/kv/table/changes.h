// The changes of a table that are in no run yet.
//
// A write only notes its record here. When a few thousand have gathered, the table seals them: it encodes and sorts
// their entries as a run in memory, while they are still in the CPU's caches. A key that was written several times
// until then is encoded once, and its scan and expiry entries are written only if they have changed.
#pragma once

#include <memory>
#include <vector>

#include "core/base/recount.h"
#include "core/kv/spaces.h"
#include "core/kv/table/record.h"
#include "core/storage/memory_run.h"

namespace mneme::kv {

class Changes {
 public:
  // `record` takes the place of `old`, which is null if the key was absent. take_back() reverses the last such call
  // that is not reversed yet.
  void note(const Record* old, Record& record, Space space, uint64_t key_hash);
  void take_back(Record* old, const Record& record);
  // `record` takes the place of `old`, and take_back() does not reverse that.
  void relink(const Record& old, Record& record);
  // A number that the table keeps with the change of a key. `record.change` is not 0.
  uint32_t& step_of(const Record& record) { return changes_[record.change - 1].step; }

  // Entries that belong to no record: elements, sessions and the shard map.
  storage::MemoryRunBuilder& entries() { return entries_; }

  size_t size() const { return changes_.size() + entries_.entries(); }
  size_t bytes() const { return bytes_ + entries_.bytes(); }

  // Both return null if there are no entries. seal() also forgets the changes.
  std::shared_ptr<const storage::MemoryRun> seal(const storage::Gauge& gauge);
  std::shared_ptr<const storage::MemoryRun> copy(const storage::Gauge& gauge) const;

 private:
  friend Recount;

  struct Change {
    Record* record;
    Space space;
    uint64_t key_hash;
    uint32_t bytes;  // its share of bytes_
    uint32_t step;
    // What the runs say of the key:
    int64_t expired_at_ms;
    Kind kind;
    bool existed;
  };
  void encode(storage::MemoryRunBuilder& out) const;

  std::vector<Change> changes_;
  size_t bytes_ = 0;  // of their keys and values, when they were first noted
  storage::MemoryRunBuilder entries_;
};

}  // namespace mneme::kv
