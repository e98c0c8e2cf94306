// Appends the log records of all replicas of a reactor to their shared write-ahead log, with group commit.
//
//   writer.batch().hard_state(group, state);   // encodes records into the open batch
//   writer.when_durable([] { ... });           // runs when all records encoded so far are durable
//
// While run() appends one batch, with one sync, the next one gathers records. Batches become durable in order, and
// callbacks run in the order in which they were given.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>

#include "core/env/env.h"
#include "core/fiber/sync.h"
#include "core/replica/disk/sync_watch.h"
#include "core/wal/log.h"

namespace mneme::replica {

class LogWriter {
 public:
  using Durable = std::move_only_function<void()>;  // must not suspend

  // `watch` may be null, and otherwise outlives the writer.
  LogWriter(Env& env, wal::Log& log, SyncWatch* watch = nullptr)
      : env_(env),
        log_(log),
        watch_(watch),
        work_(env.scheduler),
        segment_work_(env.scheduler),
        segment_begun_(env.scheduler) {}

  // The open batch, to encode records into. Call when_durable() afterwards, because only that call wakes the writer. If
  // the open batch is large, this begins a new one.
  wal::Batch& batch();
  // Begins a batch that becomes one frame, however large (wal::Batch::keep_whole()). Only the records that are encoded
  // before the next call of batch() or batch_of_its_own() belong to it.
  wal::Batch& batch_of_its_own();
  // Runs `durable` when all records encoded so far are durable.
  void when_durable(Durable durable);

  // About the memory of the records and callbacks that wait behind the batch that is being appended.
  size_t waiting_bytes() const;
  // True if the present append has taken `timeout`, and a full batch waits behind it. Callers should then add only
  // what must be stored: the disk may never answer.
  bool is_congested(Duration timeout) const;

  // Suspends until all records encoded so far are durable.
  void wait_until_durable();
  // The same, and until the log's anchor names them. run() does that by itself when the log has been idle for a while.
  void wait_until_anchored();

  // The fiber that appends. Runs until cancelled, or until the log fails; that error must end the node.
  Result<void> run();
  // Suspends until the log has begun a segment after number `last`.
  void wait_for_segment(uint64_t last) {
    segment_begun_.wait_until([&] { return log_.segments().back().number != last; });
  }
  // The fiber that creates the next segment before it is needed. Ends as run() does.
  Result<void> run_segments();

  wal::Log& log() { return log_; }
  const wal::Log& log() const { return log_; }
  uint64_t durable_frames() const { return log_.durable_sequence(); }

 private:
  struct Frame {
    wal::Batch batch;
    std::vector<Durable> completions;
    bool closed = false;  // takes no more records
    bool anchor = false;  // note the log's end in its anchor before the completions run
  };
  Frame& begin_frame();
  void wait_for_frame();

  Env& env_;
  wal::Log& log_;
  SyncWatch* watch_;
  fiber::Condition work_;
  fiber::Condition segment_work_;
  fiber::Condition segment_begun_;
  std::deque<std::unique_ptr<Frame>> waiting_;  // not yet appended, oldest first
  std::unique_ptr<Frame> spare_;                // an appended frame, kept for its memory
  std::optional<Instant> appending_since_;      // nothing: run() waits for a frame
  uint64_t frames_ = 0;                         // begun so far
};

}  // namespace mneme::replica
