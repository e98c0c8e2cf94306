// A model of ext4 with its default options (data=ordered, delayed allocation, auto_da_alloc): which of a disk's
// unsynced changes survive a power loss. docs/simulator/WORLD.md has examples and the sources.
//
//   - Changes of names and attributes, truncations and allocations are records of one journal. A power loss keeps a
//     prefix of the records.
//   - A write only makes pages dirty. Writeback allocates blocks for the new ones among them, so its record carries
//     their data and the file's new size. Writeback may happen at any time, in any order of files.
//   - A page that has a block is overwritten in place, in no order with the journal, and may tear between sectors.
//   - An append within the file's last block needs no allocation, so the new size is a record at once. A commit before
//     the writeback leaves zeros at the end of the file.
//   - A sync writes its range back. It also commits all records if one of them concerns its file; for fdatasync(), only
//     creation, size and allocation count. A sync of a directory always commits. No sync writes other files back.
//   - A file that has new pages is written back before it replaces another by a rename, and at the first close after a
//     truncation to size 0.
//   - Records are committed when the first is 5 s old. Every 5 s, files that have been dirty for 30 s are written back.
//
// Journal changes no file. FileSystem tells it of each change, and then applies the result or, on a POSIX disk, only
// compares the losses with it. The timers are not events of the world: catch_up() runs them before the next change.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "sim/world/event.h"
#include "sim/world/file_system/persisted.h"

namespace mneme::sim {

class Journal {
 public:
  static constexpr WorldTime kCommitAfter = 5'000 * kMillisecond;   // mount option commit
  static constexpr WorldTime kFlushEvery = 5'000 * kMillisecond;    // vm.dirty_writeback_centisecs
  static constexpr WorldTime kDirtyExpiry = 30'000 * kMillisecond;  // vm.dirty_expire_centisecs

  // Call before each change, and before any of the functions below.
  void catch_up(WorldTime now);

  // Call after the change.
  void tree_changed(const DiskTree::Change& change);
  void content_changed(const std::shared_ptr<Inode>& inode);

  void write_back(const std::shared_ptr<Inode>& inode, FileRange range);
  // Writes the file back if it has dirty pages without a block.
  void allocate(const std::shared_ptr<Inode>& inode);
  // Returns DiskSync::records.
  uint64_t begin_sync(const DiskSync& sync);
  void end_sync(const DiskSync& sync);

  // These report what survives for certain. take_advanced() returns the files whose persisted() has grown since its
  // last call.
  uint64_t committed_changes() const { return committed_changes_; }
  const Persisted& persisted(const std::shared_ptr<Inode>& inode) { return file_of(inode).persisted; }
  std::vector<std::shared_ptr<Inode>> take_advanced();

  // A power loss is cut(), then write_back_early() for any files, then restart() when the files have settled.
  using Draw = std::function<uint64_t(uint64_t choices)>;  // returns a number below `choices`
  // Commits a prefix of the records.
  void cut(const Draw& draw);
  // Adds some of the dirty pages to persisted(). Returns the pages whose sectors may also have any newer version.
  std::set<uint64_t> write_back_early(const std::shared_ptr<Inode>& inode, const Draw& draw);
  void restart(const DiskTree& tree);

  // Call for a new file whose content is durable.
  void add_durable(const std::shared_ptr<Inode>& inode);
  // Points this copy of a journal at the inodes of the copied tree; see DiskTree::copy().
  void follow_copies(const std::map<uint64_t, std::shared_ptr<Inode>>& copies);

 private:
  struct File {
    std::weak_ptr<Inode> inode;  // weak, so that a Journal that only observes changes no lifetime
    Persisted persisted;
    std::set<uint64_t> dirty;  // pages
    WorldTime dirty_since = 0;
    std::set<uint64_t> allocated;        // pages that have a block
    std::set<uint64_t> committed;        // Pages that have a block according to the committed records.
    uint64_t records_for_fsync = 0;      // The number of records up to the last one that concerns the file.
    uint64_t records_for_fdatasync = 0;  // The number of records up to the last one that is needed to read the file.
  };
  struct Record {
    // kWrite sets only the file's time. kGrowth is a write that also extends the file within its last block.
    enum class Kind : uint8_t { kTreeChange, kTruncation, kWriteback, kWrite, kGrowth };
    Kind kind;
    uint64_t change = 0;                // For kTreeChange: the number of the change.
    FileRange range{};                  // The bytes that are written back, or cut off.
    std::vector<uint64_t> new_pages{};  // The pages that kWriteback allocates.
    // append() sets these.
    WorldTime at = 0;
    uint64_t file = 0;        // Inode::number
    uint64_t operations = 0;  // The number of operations on the file so far, including this one.

    bool is_write() const { return kind == Kind::kWrite || kind == Kind::kGrowth; }
  };

  File& file_of(const std::shared_ptr<Inode>& inode);
  uint64_t records() const { return committed_records_ + running_.size(); }
  void append(const std::shared_ptr<Inode>& inode, Record record, bool needed_to_read);
  void commit(uint64_t count);  // the first `count` records
  void apply(const Record& record);
  void flush_expired();

  WorldTime now_ = 0;
  WorldTime next_flush_ = kFlushEvery;
  std::map<uint64_t, File> files_;  // Keyed by Inode::number.
  std::deque<Record> running_;      // not committed, oldest first
  uint64_t committed_records_ = 0;
  uint64_t committed_changes_ = 0;  // The number of committed changes of the tree.
  std::set<uint64_t> advanced_;     // see take_advanced()
};

}  // namespace mneme::sim
