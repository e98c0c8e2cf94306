// Moves the leadership of groups away from this node while it is sick.
//
// A sick leader still sends heartbeats, so Raft alone would never replace it. For each group in which another voter's
// node is less sick (Symptoms::severity()):
//   - a leader transfers its leadership to the least sick voter that has caught up;
//   - a follower lets the others stand for election first (raft::Raft::set_reluctant()).
// Leadership only moves to a lower severity, so the moves come to an end. If all voters are equally sick, nothing
// changes.
// A leader that is behind in applying (Replica::is_behind()) also gives way to a voter that does not lag.
// If a starved leader has not given way after an election timeout, a healthy majority elects another one without it.
#pragma once

#include <map>

#include "core/transport/sickness.h"

namespace mneme::node {

class HandOver {
 public:
  // All references outlive the HandOver.
  HandOver(Env& env, const Config& config, const Liveness& liveness, const Sickness& sickness,
           const replica::ReplicaTable& replicas)
      : env_(env), config_(config), liveness_(liveness), sickness_(sickness), replicas_(replicas) {}

  // Call after each Sickness::review(). Does not suspend.
  void review();

 private:
  void leave_starved_leaders();
  bool is_less_sick(ReplicaId voter) const;
  ReplicaId transferee(const replica::Replica& replica) const;
  void transfer(replica::Replica& replica);

  Env& env_;
  const Config& config_;
  const Liveness& liveness_;
  const Sickness& sickness_;
  const replica::ReplicaTable& replicas_;
  bool was_unfit_ = false;  // sick or lagging at the last review()
  // When to try again, for the groups whose transfer has begun during this sickness.
  std::map<GroupId, Instant> retry_at_;
  std::map<GroupId, Instant> leave_at_;  // When to ignore the leader, for the groups whose leader is starved.
};

}  // namespace mneme::node
