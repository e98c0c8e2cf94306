// What a node's write-ahead log would hold after a power loss that keeps no unsynced byte or name.
//
//   DurableLog log(tree);    // reads all segments
//   log.read(segment);       // after each sync of a segment: reads only the new frames
//   log.find(group)->holds(position);
//
// Shares the decoders of core/wal, but neither its table nor its recovery, so that a bug there is not repeated here.
// Reading a segment ends at the first frame that is not intact.
#pragma once

#include "core/wal/record.h"
#include "core/wal/segment_file.h"
#include "sim/store/cluster/disks/image.h"

namespace mneme::sim {

// The file or directory that `path` names after such a power loss, or null if there is none.
inline std::shared_ptr<Inode> find_durable(const DiskTree& tree, std::string_view path) {
  std::shared_ptr<Inode> inode = tree.find("");
  while (!path.empty()) {
    const std::string name(path.substr(0, path.find('/')));
    const auto entry = inode->durable_entries.find(name);
    if (entry == inode->durable_entries.end()) return nullptr;
    inode = entry->second;
    path.remove_prefix(std::min(path.size(), name.size() + 1));
  }
  return inode;
}
// The file's content after such a power loss; empty if `file` is null.
inline Bytes durable_bytes(const std::shared_ptr<Inode>& file) {
  return file ? all_bytes_of(file->content.durable()) : Bytes();
}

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
    wal::Origin origin;          // Set for a split child without a checkpoint.
    LogIndex first{1};  // The index of the first of `entries`; follows the checkpoint unless a segment is missing.
    std::deque<Entry> entries;

    // Whether the group has the position as an entry, or in its checkpoint.
    bool holds(raft::LogPosition entry) const {
      if (entry.index < checkpoint.index || entry == checkpoint) return true;
      const uint64_t place = entry.index.value - first.value;
      return entry.index >= first && place < entries.size() && entries[place].term == entry.term;
    }

    void end_at(LogIndex last) {
      if (last < first || last.value - first.value >= entries.size()) first = last.next();
      entries.resize(last.next().value - first.value);
    }

    void begin_after(raft::LogPosition position, uint64_t id) {
      checkpoint = position;
      checkpoint_id = id;
      if (id != 0) origin = {};
      for (; !entries.empty() && first <= position.index; first = first.next()) entries.pop_front();
      first = std::max(first, position.index.next());
    }
  };

  // `tree` outlives this object.
  explicit DurableLog(const DiskTree& tree) : tree_(tree) {
    if (const auto directory = find_durable(tree, kDirectory))
      for (const auto& [name, file] : directory->durable_entries)
        if (const auto segment = wal::segment_of_name(name)) read(*segment);
  }

  // True if one of the new frames has other records than entries.
  bool read(uint64_t segment) {
    const uint64_t before = state_records_;
    if (segment > end_.segment) {
      Cursor next{segment, find_durable(tree_, wal::segment_path(kDirectory, segment)), wal::kSegmentHeaderBytes};
      if (read_frame(next)) end_ = std::move(next);
    }
    while (read_frame(end_)) continue;
    return state_records_ != before;
  }

  const std::map<GroupId, Group>& groups() const { return groups_; }

  const Group* find(GroupId group) const {
    const auto found = groups_.find(group);
    return found == groups_.end() ? nullptr : &found->second;
  }

  const std::map<GroupId, uint32_t>& removed() const { return removed_; }  // the highest removed generations
  uint64_t sequence() const { return sequence_; }                          // The number of the last frame.

 private:
  struct Cursor {
    uint64_t segment = 0;
    std::shared_ptr<Inode> file;
    uint64_t offset = 0;
  };

  bool read_frame(Cursor& cursor) {
    if (!cursor.file) return false;
    const SparseBytes& bytes = cursor.file->content.durable();
    const SparseBytes::Content front = bytes.sector(cursor.offset / kSector);
    if (!front) return false;
    const auto header = wal::decode_frame_header(front->data(), wal::HeaderPlace::kFront, cursor.segment, 0);
    if (!header || header->offset != cursor.offset || (!header->summary() && header->sequence != sequence_ + 1))
      return false;
    const wal::FrameLayout layout = wal::layout_of(*header);
    if (cursor.offset + layout.total > bytes.size()) return false;
    ByteView frame(*front);
    if (layout.total > kSector) {
      frame_.resize(layout.total);
      bytes.read(cursor.offset, frame_);
      frame = frame_;
    }
    if (xxh3(frame.first(layout.state_begin).subspan(wal::kFrameHeaderBytes)) != header->payload_hash) return false;
    const auto records = wal::payload_of(frame, *header, scratch_);
    if (!records) return false;

    if (header->summary()) before_summary_ = std::exchange(groups_, {});
    for (Reader reader(*records); !reader.at_end();) {
      const auto record = wal::decode_record(reader);
      if (!record) return false;
      if (record->group) apply(*record, cursor.segment);
    }
    cursor.offset += layout.total;
    sequence_ = header->sequence;
    return true;
  }

  void apply(const wal::Record& record, uint64_t segment) {
    using enum wal::RecordType;
    state_records_ += record.type != kEntry ? 1 : 0;
    Group& group = groups_[record.group];
    switch (record.type) {
      case kEntry:
        group.end_at(record.position.index.prev());
        group.entries.push_back({record.position.term, segment});
        break;
      case kHardState: group.hard = record.hard_state; break;
      case kSuspect: group.suspect = record.suspect; break;
      case kBegun:
      case kDropped: break;
      case kSplitOff: group.origin = record.origin; [[fallthrough]];
      case kCheckpoint:
        if (record.restart || record.type == kSplitOff) group.end_at(record.checkpoint.index);
        group.begin_after(record.checkpoint, record.checkpoint_id);
        break;
      case kSummary:
        group.hard = record.hard_state;
        group.suspect = record.suspect;
        group.first = before_summary_[record.group].first;
        group.entries = std::exchange(before_summary_[record.group].entries, {});
        group.end_at(record.last.index);
        group.begin_after(record.checkpoint, record.checkpoint_id);
        break;
      case kRemoved:
        groups_.erase(record.group);
        if (record.has_generation) removed_[record.group] = record.generation;
        break;
    }
  }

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
