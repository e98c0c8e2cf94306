// The committed entries that a replica has yet to apply, and the decision when to apply the next one.
//
// An entry waits here while it needs keys from files, a flush or the slow lane. Raft goes on meanwhile, and so do all
// other replicas. Whatever an entry waits for wakes the replica. No function suspends.
//
//   backlog.add(entry);                    // from Raft's Ready
//   TRY(backlog.apply(stops_at_unlock));   // in each time slice of the replica
#pragma once

#include <deque>

#include "core/replica/checkpointer.h"
#include "core/replica/lag_meter.h"
#include "core/replica/look_ahead.h"
#include "core/replica/replay_guard.h"
#include "core/replica/replica_part.h"
#include "core/store/recount.h"

namespace mneme::replica {

class Backlog : private ReplicaPart {
 public:
  // `guard` may be null.
  Backlog(const ReplicaPart& shared, Checkpointer& checkpointer, ReplayGuard* guard)
      : ReplicaPart(shared), checkpointer_(checkpointer), guard_(guard), look_ahead_(storage_.loader) {}

  void add(raft::Entry entry) {
    bytes_ += entry.payload_bytes();
    entries_.push_back(std::move(entry));
  }
  // Applies entries until one must wait, or the time slice is used up. With `stops_at_unlock`, also stops after an
  // entry has released a lock, because a later entry may take it again. An error ends the node.
  Result<void> apply(bool stops_at_unlock);
  // Call when a snapshot has replaced the state machine.
  void drop_through(LogIndex index);
  void log_changed_from(LogIndex index) { look_ahead_.forget_from(index); }

  size_t bytes() const { return bytes_; }
  bool has(LogIndex index) const {
    return !entries_.empty() && index >= entries_.front().index && index <= entries_.back().index;
  }
  bool has_room_for(const raft::Message& append) const;
  // The entry before which the replica is halted (replay_guard.h), or null if it is not halted.
  const FatalEntry* halt() const { return guard_ != nullptr ? guard_->halt_of(config_.group) : nullptr; }
  // True if clients of this leader wait for entries that other replicas may have applied long ago.
  bool is_behind() const;
  // These tell the node how long entries have waited, and how many bytes are waiting.
  void note_lag(Instant now);
  void note_pressure();

  // Gives the slow lane a task for this replica's machine. No entry is applied until the task has ended.
  void run_in_lane(SlowLane::Task task);
  bool is_in_lane() const { return in_lane_; }

  LagMeter lag;

 private:
  friend Recount;

  // If these say that the replica must wait, it is woken later.
  bool waits_for_flush();
  bool may_begin(const raft::Entry& entry);
  void wait_in_entry();

  Checkpointer& checkpointer_;
  ReplayGuard* guard_;
  LookAhead look_ahead_;
  std::deque<raft::Entry> entries_;
  size_t bytes_ = 0;
  WritePressure::Load load_;
  bool in_lane_ = false;
};

}  // namespace mneme::replica
