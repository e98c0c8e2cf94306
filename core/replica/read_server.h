// Answers the batches of reads whose read index the replica has applied. No function suspends.
//
// The requests are answered in order, each transaction in one step. If one must wait for files, those before it keep
// their replies, and the rest see a later state. That is as linearizable as if the client had sent them one by one.
// The same holds if the time slice ends between two of them, or if one is slow: it then runs in the slow lane, and no
// entry is applied meanwhile. These entries, and a pause, come before the next slow read.
//
// A unit that meets a lock waits for a heartbeat interval at most, and then is refused.
//
// A batch of several clients never waits: the replica defers what it cannot answer at once (Call::answers_at_once).
// Only such a batch may have scripts and idle writes.
#pragma once

#include <optional>
#include <string>

#include "core/kv/machine/state_reader.h"
#include "core/replica/proposer.h"

namespace mneme::replica {

class ReadServer : private ReplicaPart {
 public:
  // `observer` may be null.
  ReadServer(const ReplicaPart& shared, GroupTime& time, PendingCalls& calls, Backlog& backlog, Proposer& proposer,
             Observer* observer)
      : ReplicaPart(shared), time_(time), calls_(calls), backlog_(backlog), proposer_(proposer), observer_(observer) {}

  void begin_time_slice(Instant now) {
    // Stays if the machine is too busy for serve_reads().
    if (locked_reads_end_at_ <= now) locked_reads_end_at_ = now + config_.raft.heartbeat_interval;
    if (next_slow_read_.at <= now) next_slow_read_.at.reset();
  }
  // Answers the reads that it can in this time slice. The machine must not be busy.
  void serve_reads();
  // Refuses the reads that wait for log time to move, so that they go to the new leader.
  void stop_leading();
  bool waits_for_lock() const { return locked_reads_end_at_ != kNever; }
  Instant next_deadline() const { return std::min(next_slow_read_.at.value_or(kNever), locked_reads_end_at_); }

  // Answers a read of keys at once from the applied state, so the reply is only a hint. Returns nullopt if a key is not
  // in memory, or is due to expire. Requires can_peek().
  std::optional<std::string> peek(kv::Args args, uint8_t database);
  bool can_peek() const { return leads() && !machine().is_busy(); }
  // True if the write would change nothing in the applied state, which is only a hint.
  bool seems_idle(const Request& write);
  // For readers that check their result later (core/service/routing/snapshot_reads.h). Null if the machine is busy.
  kv::GroupState* applied_state() { return machine().is_busy() ? nullptr : &applier_.machine(); }
  int64_t now_ms() { return time_.now(); }  // the estimate of log time
  // The keys that the applied entries after `index` have changed. See kv::RecentChanges.
  kv::ChangeList changes_after(LogIndex index);

 private:
  // Settles the call. Returns false instead if the call must wait for keys from files, an entry that moves log time, a
  // lock, the slow lane or another time slice.
  bool serve(Call& call, kv::Lane* lane = nullptr);
  kv::ReadResult answer_reads(Call& call, kv::Lane* lane);
  void answer_at_once(Call& call);
  bool read_by_script(Request& script, int64_t now_ms, size_t reply_bytes);
  void read_in_lane(Call& call);
  bool wait_for_lock(Call& call);

  GroupTime& time_;
  PendingCalls& calls_;
  Backlog& backlog_;
  Proposer& proposer_;
  Observer* observer_;
  uint64_t time_slice_ends_at_ = 0;  // The total of the machine's meter at which reads wait for another time slice.
  struct {
    LogIndex index;
    std::optional<Instant> at;
  } next_slow_read_;                      // The next slow read waits until `index` is applied, and until `at`.
  Instant locked_reads_end_at_ = kNever;  // The earliest time at which a read that waits for a lock gives up.
};

}  // namespace mneme::replica
