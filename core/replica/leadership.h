// Tracks which replica leads the group, as this replica knows it, and lets its node change the leader.
#pragma once

#include "core/fiber/sync.h"
#include "core/replica/replica_part.h"

namespace mneme::replica {

class Leadership : private ReplicaPart {
 public:
  explicit Leadership(const ReplicaPart& shared) : ReplicaPart(shared), changed_(env_.scheduler) {}

  using ReplicaPart::leads;
  // Starts to transfer leadership to the voter on node `to`, or with 0 to the most suitable voter
  // (raft::Raft::transfer()). Fails with kUnavailable if this replica does not lead or a transfer is under way, and
  // with kInvalid if there is no such voter.
  Result<void> hand_over(NodeId to = {});
  // Makes this follower treat its leader as dead, and drop its entries and heartbeats for a few election timeouts.
  void ignore_leader();
  // A transfer that fails has stopped writes for an election timeout, so the next one should not follow at once.
  bool has_just_tried_transfer() const;
  bool ignores(Term term) const { return term == ignored_term_ && env_.clock.now() < ignored_until_; }

  // Whether Raft knows another leader than at the last note_change(), or none.
  bool has_changed() const { return raft_.status().leader != leader_seen_; }
  void note_change();  // Logs and counts the change of leader.
  // Suspends until the next note_change(). May also return without a change.
  void wait_for_change() { changed_.wait(); }
  void end_waits() { changed_.notify_all(); }

 private:
  ReplicaId leader_seen_;
  fiber::Condition changed_;
  Term ignored_term_;
  Instant ignored_until_{INT64_MIN};
  Term transfer_term_;  // The term in which hand_over() last began a transfer.
  Instant transfer_begun_;
};

}  // namespace mneme::replica
