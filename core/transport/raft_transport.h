// Carries Raft messages between the replicas of this node and those of other nodes.
#pragma once

#include "core/replica/replica_table.h"
#include "core/transport/connections.h"
#include "core/transport/snapshots.h"
#include "core/transport/spare_follower.h"

namespace mneme::node {

class RaftTransport final : public replica::Transport {
 public:
  // All references outlive the RaftTransport.
  RaftTransport(Env& env, const Config& config, Connections& connections, Snapshots& snapshots,
                const replica::ReplicaTable& replicas)
      : env_(env),
        connections_(connections),
        snapshots_(snapshots),
        replicas_(replicas),
        spare_(config.heartbeat_interval) {}

  void send(GroupId group, const raft::Message& message, replica::LogTime time) override;
  void send_snapshot(GroupId group, const raft::Message& message, kv::Checkpoint checkpoint) override {
    snapshots_.send(group, message, std::move(checkpoint));
  }

  // Gives a message from another node to its replica, if that is here. kCorrupt: the frame is malformed.
  Result<void> take(NodeId from, std::string_view body);

 private:
  Env& env_;
  Connections& connections_;
  Snapshots& snapshots_;
  const replica::ReplicaTable& replicas_;
  SpareFollower spare_;
};

}  // namespace mneme::node
