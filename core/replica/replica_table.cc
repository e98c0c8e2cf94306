#include "core/replica/replica_table.h"

namespace mneme::replica {

Replica* ReplicaTable::find(GroupId group) const {
  const auto found = replicas_.find(group);
  return found == replicas_.end() ? nullptr : found->second.get();
}

std::shared_ptr<Replica> ReplicaTable::hold(GroupId group) const {
  const auto found = replicas_.find(group);
  return found == replicas_.end() ? nullptr : found->second;
}

bool ReplicaTable::has_leader_of(GroupId group) const {
  const Replica* replica = find(group);
  return replica && replica->raft().status().role == raft::Role::kLeader;
}

size_t ReplicaTable::bytes_used() const {
  size_t bytes = 0;
  for (const auto& [group, replica] : replicas_) bytes += replica->machine().bytes_used();
  return bytes;
}

std::optional<shard::Node> ReplicaTable::logged_node(NodeId node) const {
  const Replica* meta = find(shard::kMetaGroup);
  if (!meta) return std::nullopt;
  const shard::Map map = map_ahead(*meta);
  const shard::Node* found = map.node(node);
  return found ? std::optional(*found) : std::nullopt;
}

void ReplicaTable::connection_lost(NodeId node) {
  for (const auto& [group, replica] : replicas_)
    replica->notify_raft([node](raft::Raft& raft, Instant) { raft.unreachable(raft.memberships().now().on(node)); });
  silent(node);
}

// Calls that were forwarded to a silent node no longer wait for its reply.
void ReplicaTable::silent(NodeId node) {
  forwards_.lost(node, [this](GroupId group) { return find(group) != nullptr; });
}

// A quiescent follower has no election timer, or has only just started it, and the silence has lasted an election
// timeout already.
void ReplicaTable::fell_silent(NodeId node) { process_ended(node); }

void ReplicaTable::process_ended(NodeId node) {
  for (const auto& [group, replica] : replicas_) {
    const ReplicaId leader = replica->raft().status().leader;
    if (leader.node() == node)
      replica->notify_raft([leader](raft::Raft& raft, Instant now) { raft.leader_gone(leader, now); });
  }
}

// A new process does not know the leaders that its replicas had, and has lost the leadership that it had itself.
// Quiescent groups with a member there must find that out.
void ReplicaTable::process_restarted(NodeId node) {
  for (const auto& [group, replica] : replicas_) {
    const raft::Raft& raft = replica->raft();
    if (raft.status().quiescent && raft.memberships().now().on(node)) replica->notify_raft(&raft::Raft::wake);
  }
}

}  // namespace mneme::replica
