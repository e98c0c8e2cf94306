// Appends entries to the log of a leader: the batches of clients, internal commands, changes of members, and entries
// that only move log time. Only wait_for_proposals() suspends.
#pragma once

#include <string>
#include <vector>

#include "core/replica/backlog.h"
#include "core/replica/catch_up/followers.h"
#include "core/replica/log_writer.h"
#include "core/replica/replica_part.h"

namespace mneme::replica {

class Proposer : private ReplicaPart {
 public:
  Proposer(const ReplicaPart& shared, GroupTime& time, const LogWriter& log, PendingCalls& calls, Backlog& backlog,
           const Followers& followers)
      : ReplicaPart(shared), time_(time), log_(log), calls_(calls), backlog_(backlog), followers_(followers) {}

  // Proposes a batch. Settles `call` with kNotDone at once if this replica does not lead or has too much uncommitted;
  // otherwise when the outcome is known.
  void propose(Call& call);
  // True if the log may have an entry that changes the shard's epoch and is not applied yet.
  bool has_change_pending() const;
  // Proposes a command of core/kv/entries/internal.h without waiting for the outcome. The caller looks at the state
  // machine later to see whether the command was applied.
  void propose_internal(const std::vector<std::string>& words);
  // Starts a change of the group's members (raft::Raft::propose_change()).
  Result<void> change(const raft::Change& change);
  bool has_proposals() const { return calls_.has_proposals(); }  // True if some proposal is not settled yet.
  // True if the outcome of a proposal is known as soon as the backlog is applied. A snapshot would leave it unknown.
  bool has_committed_proposals() const { return calls_.first_proposal(raft_.status().commit) != nullptr; }
  // Suspends until every call that was proposed here is settled.
  void wait_for_proposals() { calls_.wait_for_proposals(); }

  // Commits an entry without commands, so that keys expire. Does nothing while such an entry is under way.
  void propose_time();
  bool has_time_entry() const { return static_cast<bool>(time_entry_); }
  // Proposes to convert the flat collection that a read has just loaded into pages.
  void propose_conversion(uint32_t cluster_version);

  void entry_applied(LogIndex index) {
    if (time_entry_ && index >= time_entry_) time_entry_ = LogIndex();
  }
  void stop_leading() { time_entry_ = internal_entry_ = LogIndex(); }

 private:
  bool has_room_for_long(const Call& call) const;
  Result<raft::LogPosition> append_batch(std::string payload, bool is_staged);

  GroupTime& time_;
  const LogWriter& log_;
  PendingCalls& calls_;
  Backlog& backlog_;
  const Followers& followers_;
  LogIndex time_entry_;      // an entry that only moves log time, proposed and not applied yet; 0: none
  LogIndex internal_entry_;  // the last entry of propose_internal() since this replica began to lead
};

}  // namespace mneme::replica
