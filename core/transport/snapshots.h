// Sends and receives snapshots. Each has a bulk connection of its own, so that it never delays a heartbeat.
//
//   sender                                                            receiver
//   kSnapshotBegin  group u64, file size u64, raft message     ->
//                                                              <-     kSnapshotAck  status u8, offset to begin at u64
//   kSnapshotChunk  offset u64, bytes                          ->     (as many as needed)
//   kSnapshotEnd    XXH3 of the whole file u64                 ->
//                                                              <-     kSnapshotAck  status u8, file size u64
//
// The last acknowledgement is sent when the file is durable and loaded. Status: 0 go on, 1 refused, 2 the file cannot
// be loaded.
#pragma once

#include <set>
#include <utility>

#include "core/base/tuning.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/replica/replica_table.h"
#include "core/transport/connections.h"

namespace mneme::node {

class Snapshots {
 public:
  // All references outlive the Snapshots.
  Snapshots(Env& env, const Config& config, Connections& connections, const Liveness& liveness,
            const replica::ReplicaTable& replicas)
      : env_(env),
        config_(config),
        connections_(connections),
        liveness_(liveness),
        replicas_(replicas),
        places_(env.scheduler, env.tuning.snapshot_transfers) {}

  // Snapshots are sent by fibers of `scope`. Before this call none is sent.
  void start(fiber::Scope& scope) { scope_ = &scope; }
  // See replica::Transport::send_snapshot(). Does not suspend.
  void send(GroupId group, const raft::Message& message, uint64_t checkpoint_id);
  // Receives the snapshot of an incoming bulk connection and gives it to its replica. Suspends.
  Result<void> serve(env::Stream& stream, const Handshakes::Accepted& peer);
  size_t transfers() const { return sending_.size() + receiving_; }  // under way or waiting

 private:
  Result<void> transfer(GroupId group, const raft::Message& message, uint64_t checkpoint_id, bool& damaged);
  void report_failure(GroupId group, ReplicaId to);

  Env& env_;
  const Config& config_;
  Connections& connections_;
  const Liveness& liveness_;
  const replica::ReplicaTable& replicas_;
  fiber::Scope* scope_ = nullptr;
  fiber::Semaphore places_;                       // for snapshots that are being sent
  std::set<std::pair<NodeId, GroupId>> sending_;  // also those that wait for a place
  size_t receiving_ = 0;
};

}  // namespace mneme::node
