// The write-ahead log that all Raft groups of a reactor share. format.h specifies its files.
//
//   auto log = TRY(Log::open(env, identity, {.directory = "wal", .has_peers = true}));
//   for (GroupState& state : log->take_recovered()) ...   // start a replica from each
//   TRY(log->append(batch));                              // durable when append() returns
//   log->covered(group, index);                           // a checkpoint replaces the entries up to `index`
//   TRY(log->free_segments());
//
// Only one fiber may append. Other fibers may call prepare_next() and free_segments() at the same time. A call can be
// cancelled only while it waits for a call of another fiber, not during its own disk operations.
//
// kIo: after a failed write or sync the content of the files is unknown, so all later calls fail too, and the owner
// must end the node. The next start recovers the log.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/raft/types.h"
#include "core/wal/anchor.h"
#include "core/wal/batch.h"
#include "core/wal/format.h"
#include "core/wal/table.h"

namespace mneme::wal {

struct Options {
  std::string directory;  // created if it does not exist; its parent directory must exist
  size_t segment_bytes = limits::kSegmentBytes;
  // A larger batch is split into several frames with a sync each, so a crash may keep only the first of them.
  // Exceptions: a single larger record, and Batch::keep_whole().
  size_t max_frame_bytes = limits::kMaxFrameBytes;
  // True if other nodes have copies of all groups except `unreplicated_groups`, and so can restore the content of a
  // damaged frame. Otherwise open() fails if a frame is damaged.
  bool has_peers = false;
  std::vector<GroupId> unreplicated_groups = {};
  // Give up a damaged frame and all frames after it even if no other node has copies. Set by the operator for a single
  // start.
  bool accept_loss = false;
  // A log has existed, so open() fails if it is missing instead of creating an empty one.
  bool must_exist = false;
  // The log had an anchor, so open() does not assume that a log without one is complete.
  bool must_have_anchor = false;
};

// The state of one group in the log when the node starts.
struct GroupState {
  GroupId group;
  uint32_t generation = 0;  // of the replica
  raft::HardState hard_state;
  raft::LogPosition checkpoint;      // the log begins after this position
  uint64_t checkpoint_id = 0;        // 0: there is no checkpoint
  Origin origin;                     // for a split child without a checkpoint: the split that made its state
  std::vector<raft::Entry> entries;  // all entries after `checkpoint`, without gaps
  bool suspect = false;              // the group may have lost acknowledged entries (core/raft/raft.h)
  raft::LogPosition dropped;         // the end of a log that the replica has dropped (the same)
};

// A group that still needs entries from the oldest segment, so that this segment cannot be freed.
struct LaggingGroup {
  GroupId group;
  uint64_t bytes = 0;  // size of the entries that the group needs in all segments; estimated, see Group::Held
};

struct SegmentInfo {
  uint64_t number = 0;
  uint64_t bytes = 0;
};

class Log {
 public:
  // Recovers the log, or creates it if the directory has none. The recovered content is durable on return. Suspends.
  //
  // kInvalid: the log belongs to another node, cluster or incarnation. kUnsupported: a newer version wrote it.
  // kCorrupt: the log is damaged or incomplete, and other nodes cannot make up for it; the message names the file and
  // what to do. kNoSpace, kIo.
  static Result<std::unique_ptr<Log>> open(Env env, Identity identity, Options options);
  ~Log() = default;
  Log(const Log&) = delete;
  Log& operator=(const Log&) = delete;

  // Returns the groups of which this node has a replica, by id. Call it once, after open().
  std::vector<GroupState> take_recovered() { return std::move(recovered_); }
  // The highest generation of this node's removed replicas of the group, if there were any. The log remembers it for
  // ever, so that no late message can bring a removed replica back.
  std::optional<uint32_t> removed_generation(GroupId group) const { return table_.removed(group); }
  const std::map<GroupId, uint32_t>& removed_generations() const { return table_.removed(); }
  // True if frames were ever lost. The log then marks each group as suspect with its first record, because a group
  // without Batch::begin_replica() may have had records in those frames only.
  bool unknown_groups_suspect() const { return table_.unknown_suspect(); }

  // Makes the batch durable. Suspends. A second call at the same time is a bug, and so are records that contradict the
  // log: gaps between entries, entries below the checkpoint, terms or checkpoints that go back.
  //
  // kNoSpace: a new segment is needed and does not fit on the disk. The batch keeps the records that were not written,
  // and the caller may retry. After success or kIo the caller must clear() the batch before it uses it again.
  Result<void> append(Batch& batch);

  // Notes the last frame in the anchor, so that recovery notices its loss even if it leaves only zeros. For the fiber
  // that appends. Suspends.
  Result<void> anchor_end();
  bool is_end_anchored() const { return anchored_sequence_ == durable_sequence(); }

  // Creates the next segment ahead of time, unless it exists. append() does this too if needed, but then has to wait
  // for it. Suspends. kNoSpace: the caller may retry.
  Result<void> prepare_next();

  // Declares that the group does not need its entries up to `up_to` from the log. The record of a checkpoint that
  // covers them must be durable.
  void covered(GroupId group, LogIndex up_to) { table_.covered(group, up_to); }
  // Removes the oldest segments that no group needs. Returns at once if another fiber is doing this. Suspends.
  Result<void> free_segments();
  // The groups that need the oldest segment, by id; empty if there is only one segment. A group stops needing old
  // segments when its entries after its checkpoint are appended again (as a batch with keep_whole()), or when it gets a
  // newer checkpoint. replica::LogTruncator does either.
  std::vector<LaggingGroup> lagging_groups() const;
  // The size of a log that had nothing but the entries that groups need, each group in a frame of its own. Estimated.
  uint64_t needed_bytes() const;

  // State for observers.
  uint64_t durable_sequence() const { return next_sequence_ - 1; }  // sequence of the last durable frame
  uint64_t append_offset() const { return offset_; }                // where the next frame begins in the last segment
  const std::deque<SegmentInfo>& segments() const { return segments_; }
  uint64_t bytes() const;  // size of all segments, including the prepared one
  bool next_prepared() const { return prepared_ != nullptr; }
  bool failed() const { return failed_; }

 private:
  friend struct Recovery;
  Log(Env env, Identity identity, Options options);

  Result<void> append_frame(Bytes& frame, const Bytes& state, uint32_t records);
  Result<void> append_in_parts(Batch& batch);
  Result<void> begin_segment(uint64_t frame_bytes);
  Result<void> prepare();
  Result<void> write_anchor();
  Result<void> remove_segment(uint64_t segment);
  template <class F>
  Result<void> guarded(F&& operation);
  Error dead() const;
  void plan_freeing();

  Env env_;
  const Identity identity_;
  const Options options_;
  uint64_t log_id_ = 0;
  AnchorFiles anchor_files_;
  uint64_t anchored_sequence_ = 0;  // the last frame that the anchor names
  Table table_;
  std::vector<GroupState> recovered_;

  std::deque<SegmentInfo> segments_;  // ascending; frames are appended to the last one
  std::unique_ptr<env::File> file_;   // the last segment
  uint64_t offset_ = 0;               // where the next frame begins in file_
  uint64_t next_sequence_ = 1;        // of the next frame
  uint64_t previous_hash_ = 0;        // of the last frame
  uint64_t usual_frame_bytes_ = 0;    // a moving average

  std::unique_ptr<env::File> prepared_;  // the next segment, created but not begun; null: none
  uint64_t prepared_bytes_ = 0;
  bool preparing_ = false;
  bool appending_ = false;
  bool freeing_ = false;
  bool failed_ = false;
  bool plan_wanted_ = false;       // free_segments() waits for the end of an append()
  uint64_t free_below_ = 0;        // segments below this number were not needed at the last plan_freeing()
  fiber::Condition changed_;       // notified when preparing_ or plan_wanted_ becomes false
  std::vector<uint32_t> escapes_;  // reused by append_frame()
};

}  // namespace mneme::wal
