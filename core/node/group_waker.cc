#include "core/node/group_waker.h"

#include <algorithm>
#include <vector>

namespace mneme::node {

Result<void> GroupWaker::run() {
  for (;;) {
    env_.clock.sleep_for(env_.scheduler, config_.election_timeout);
    for (const auto& [group, replica] : replicas_.all()) announce_if_emptied(*replica);
    const auto& nodes = map_.map().nodes();
    if (std::none_of(nodes.begin(), nodes.end(), [&](const auto& node) {
          return node.first != identity_.node && liveness_.silent_for(node.first) >= config_.election_timeout;
        }))
      continue;
    for (const auto& [group, replica] : replicas_.all()) {
      const raft::Raft& raft = replica->raft();
      if (raft.status().quiescent && !can_stay_quiescent(raft)) replica->notify_raft(&raft::Raft::wake);
    }
  }
}

// A suspect replica wakes its quiescent group, so that a leader restores it (raft/election.cc). An emptied one has lost
// its configuration, so only the shard map knows the members to wake.
void GroupWaker::announce_if_emptied(replica::Replica& replica) {
  if (!replica.raft().status().suspect || replica.raft().memberships().now().has(replica.id())) return;
  const shard::Shard* shard = map_.map().live_or_staged(replica.group());
  if (shard == nullptr) return;
  for (const shard::Member& member : shard->configuration())
    if (member.replica.node != identity_.node)
      replica.wake_member(ReplicaId(member.replica.node, member.replica.generation));
}

// A follower may stay quiescent while its leader's node is not silent. A leader may while the nodes of a majority of
// the voters are not silent, in each half of a joint configuration.
bool GroupWaker::can_stay_quiescent(const raft::Raft& raft) const {
  auto heard = [&](ReplicaId id) {
    return id.node() == identity_.node || liveness_.silent_for(id.node()) < config_.election_timeout;
  };
  if (raft.status().role != raft::Role::kLeader) return heard(raft.status().leader);
  auto majority = [&](const std::vector<ReplicaId>& voters) {
    return voters.empty() || 2 * std::count_if(voters.begin(), voters.end(), heard) > std::ssize(voters);
  };
  return majority(raft.memberships().now().voters) && majority(raft.memberships().now().outgoing);
}

}  // namespace mneme::node
