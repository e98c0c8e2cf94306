// What a node's write-ahead log would hold after a power loss that keeps no unsynced byte or name.
//
//   DurableLog log(tree);    // reads all segments
//   log.read(segment);       // after each sync of a segment: reads only the new frames
//   log.find(group)->holds(position);
//
// Shares the decoders of core/wal, but neither its table nor its recovery, so that a bug there is not repeated here.
// Reading a segment ends at the first frame that is not intact.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string_view>

#include "core/wal/record.h"
#include "sim/world/disk_tree.h"

namespace mneme::sim {

// The file or directory that `path` names after such a power loss; null: none.
std::shared_ptr<Inode> find_durable(const DiskTree& tree, std::string_view path);
// Its content then; empty if `file` is null.
Bytes durable_bytes(const std::shared_ptr<Inode>& file);

class DurableLog {
 public:
  static constexpr const char* kDirectory = "wal";

  struct Group {
    struct Entry {
      Term term;
      uint64_t segment = 0;
    };
    raft::HardState hard;
    bool suspect = false;
    raft::LogPosition checkpoint;
    uint64_t checkpoint_id = 0;  // 0: none
    wal::Origin origin;          // of a split child without a checkpoint
    LogIndex first{1};           // of `entries`; follows the checkpoint unless a segment is missing
    std::deque<Entry> entries;

    bool holds(raft::LogPosition entry) const;  // as an entry, or in the checkpoint
    void end_at(LogIndex last);
    void begin_after(raft::LogPosition position, uint64_t id);
  };

  // `tree` outlives this object.
  explicit DurableLog(const DiskTree& tree);
  // True if one of the new frames has other records than entries.
  bool read(uint64_t segment);

  const std::map<GroupId, Group>& groups() const { return groups_; }
  const Group* find(GroupId group) const;
  const std::map<GroupId, uint32_t>& removed() const { return removed_; }  // the highest removed generations
  uint64_t sequence() const { return sequence_; }                          // of the last frame

 private:
  struct Cursor {
    uint64_t segment = 0;
    std::shared_ptr<Inode> file;
    uint64_t offset = 0;
  };
  bool read_frame(Cursor& cursor);
  void apply(const wal::Record& record, uint64_t segment);

  const DiskTree& tree_;
  Cursor end_;  // behind the last frame
  uint64_t sequence_ = 0;
  uint64_t state_records_ = 0;  // read so far
  std::map<GroupId, Group> groups_;
  std::map<GroupId, Group> before_summary_;  // groups that the present summary has not named yet
  std::map<GroupId, uint32_t> removed_;
  Bytes frame_;
  Bytes scratch_;
};

}  // namespace mneme::sim
