// The changes of a table that are in no run yet.
//
// A write only notes its record here. When a few thousand have gathered, the table seals them: it encodes and sorts
// their entries as a run in memory, while they are still in the CPU's caches. A key that was written several times
// until then is encoded once, and its scan and expiry entries are written only if they have changed.
//
// A paged value keeps its changes in its pages, and sealing saves them (page_saver.h).
//
// One unit may change far more. Its changes become several runs, so no step of sealing takes long or doubles the
// memory.
#pragma once

#include <boost/intrusive/list.hpp>
#include <list>
#include <memory>
#include <vector>

#include "core/kv/pages/fields.h"
#include "core/kv/state/spaces.h"
#include "core/kv/table/record.h"
#include "core/storage/memory_run.h"
#include "core/store/recount.h"

namespace mneme::kv {

class Changes {
 public:
  // `part_bytes` is about the size of the largest run.
  explicit Changes(size_t part_bytes) : part_bytes_(part_bytes) {}

  // `record` takes the place of `old`, which is null if the key was absent. take_back() reverses the last such call
  // that is not reversed yet.
  void note(const Record* old, Record& record, Space space, uint64_t key_hash);
  void take_back(Record* old, const Record& record);
  // `record` takes the place of `old`, and take_back() does not reverse that.
  void relink(const Record& old, Record& record);
  // A number that the table keeps with the change of a key. `record.change` is not 0.
  uint32_t& step_of(const Record& record) { return changes_[record.change - 1].step; }

  // Call this after each change of a paged value, and after each undo of one.
  void note_pages(Fields& fields) {
    page_bytes_ += std::exchange(fields.ledger.added_bytes, 0);
    if (!fields.is_linked()) unsaved_.push_back(fields);
  }
  bool has_pages() const { return !unsaved_.empty(); }

  // Entries that belong to no record: flat elements, sessions and the shard map.
  storage::MemoryRunBuilder& entries();
  size_t entry_count() const { return full_entries_ + entries_.entries(); }
  void truncate_entries(size_t count);  // Keeps only the first `count` entries.

  size_t size() const { return changes_.size() + entry_count(); }
  size_t bytes() const { return bytes_ + page_bytes_ + full_bytes_ + entries_.bytes(); }
  size_t memory_bytes() const { return bytes() + entry_count() * storage::MemoryRunBuilder::kBytesPerEntry; }

  // Both return null if there are no entries. seal_part() forgets the changes of its run, which precedes the rest.
  std::shared_ptr<const storage::MemoryRun> seal_part(const storage::Gauge& gauge);
  std::shared_ptr<const storage::MemoryRun> copy(const storage::Gauge& gauge, bool with_pages) const;

 private:
  friend Recount;

  struct Change {
    Record* record;
    Space space;
    uint64_t key_hash;
    uint32_t bytes;  // its share of bytes_
    uint32_t step;
    // The state of the key in the runs:
    int64_t due_ms;
    Kind kind;
    bool existed;
  };
  static void encode(const Change& change, storage::MemoryRunBuilder& out);

  size_t part_bytes_;
  std::vector<Change> changes_;
  size_t bytes_ = 0;                           // The size of the keys and values in changes_.
  std::list<storage::MemoryRunBuilder> full_;  // the entries before those of entries_, oldest first
  size_t full_entries_ = 0;
  size_t full_bytes_ = 0;
  storage::MemoryRunBuilder entries_;
  boost::intrusive::list<Fields, boost::intrusive::constant_time_size<false>> unsaved_;
  size_t page_bytes_ = 0;  // Estimates the bytes that saving the values in unsaved_ writes.
};

}  // namespace mneme::kv
