// Sends and receives snapshots, and the log entries that follow them. Each transfer has a bulk connection of its own,
// so that it never delays a heartbeat.
//
//   sender                                                          receiver
//   kSnapshotBegin  group u64, manifest blob, raft message    ->
//                                                             <-    kSnapshotAck  status u8; for each file of the
//                                                                                 manifest, the bytes that it has u64
//   kSnapshotChunk  file's place in the manifest u32,         ->    (as many as needed)
//                   offset u64, bytes
//   kSnapshotEnd                                              ->
//                                                             <-    kSnapshotAck  status u8
//
// A snapshot is the sorted files of a checkpoint. A file keeps its identity on every node, so the receiver asks only
// for what it lacks: nothing of the files that an earlier snapshot has brought, and the rest of a file whose transfer
// broke off. It forgets unfinished transfers when it restarts. All transfers of a node together send at most
// Config::snapshot_bytes_per_second of files, unless clients' writes would outrun that (replica::Repair).
//
// The manifest of a shard with many databases may exceed a frame. Frames kSnapshotPreface then carry the first bytes.
//
// The last acknowledgement is sent when the files are durable and loaded. A receiver whose disk has no room for the
// files beside its stale state refuses, and drops that state before the next attempt.
//
// The entries that the leader has retained meanwhile follow on a second connection, until Raft has the rest in
// memory. A follower whose log reaches the retained entries gets only those.
//
//   kSnapshotEntries  group u64, raft message                 ->
//                                                             <-    kSnapshotAck  status u8
//   kSnapshotEntries                                          ->    (as many as needed)
#pragma once

#include <functional>
#include <set>
#include <utility>

#include "core/base/alarm.h"
#include "core/fiber/scope.h"
#include "core/fiber/sync.h"
#include "core/replica/replica_table.h"
#include "core/store/recount.h"
#include "core/store/tuning.h"
#include "core/transport/connections.h"
#include "core/transport/frame_stream.h"

namespace mneme::node {

enum class SnapshotStatus : uint8_t {
  kGoOn = 0,
  kRefused = 1,
  kDamaged = 2,     // the receiver cannot load the snapshot
  kLogDiffers = 3,  // the entries do not follow the receiver's log
};

class Snapshots {
 public:
  // All references outlive the Snapshots.
  Snapshots(Env& env, const Config& config, Connections& connections, const Liveness& liveness,
            const replica::ReplicaTable& replicas, replica::Storage& storage)
      : env_(env),
        config_(config),
        connections_(connections),
        liveness_(liveness),
        replicas_(replicas),
        storage_(storage),
        places_(env.scheduler, env.tuning.snapshot_transfers) {}

  // Snapshots are sent by fibers of `scope`. Before this call none is sent.
  void start(fiber::Scope& scope) { scope_ = &scope; }
  // See replica::Transport::send_snapshot(). Does not suspend.
  void send(GroupId group, const raft::Message& message, kv::Checkpoint checkpoint);
  // Receives the snapshot of an incoming bulk connection and gives it to its replica. Suspends.
  Result<void> serve(env::Stream& stream, const Handshakes::Accepted& peer);
  size_t transfers() const { return sending_.size() + receiving_; }  // under way or waiting

 private:
  friend Recount;

  // What one fiber sends to one follower.
  struct Transfer {
    GroupId group;
    ReplicaId to;
    Term term;
    std::shared_ptr<const bool> is_set_aside;  // of the sending replica; may become true meanwhile
    std::shared_ptr<replica::Repair> repair;
  };
  struct Ack {
    SnapshotStatus status;
    std::string rest;
  };
  // Marks a replica as receiving, and counts the transfer.
  class Receiving {
   public:
    Receiving(replica::Replica& replica, size_t& transfers);
    ~Receiving();
    Receiving(const Receiving&) = delete;
    Receiving& operator=(const Receiving&) = delete;

   private:
    replica::Replica& replica_;
    size_t& transfers_;
    const LogIndex applied_;  // when the transfer began
  };

  Result<void> carry_out(Transfer& transfer, raft::Message message, kv::Checkpoint checkpoint);
  Result<void> send_files(const Transfer& transfer, const raft::Message& message, const kv::Checkpoint& checkpoint,
                          bool& damaged);
  Result<void> send_entries(const Transfer& transfer, LogIndex sent);
  Result<replica::Replica*> leader_of(const Transfer& transfer) const;  // while the transfer is of use
  void note_sent(const Transfer& transfer, size_t bytes);
  template <class Fn>
  std::invoke_result_t<Fn> in_time(const Transfer& transfer, const Fn& fn) {
    if (*transfer.is_set_aside) return fail(ErrorCode::kRefused, "the replica here differs from the majority");
    return fiber::with_deadline(env_.scheduler, env_.clock.timers(), env_.clock.now() + env_.tuning.snapshot_timeout,
                                fn);
  }
  Result<void> wait_until(const std::function<Result<bool>()>& is_done);
  static Result<Ack> take_ack(FrameStream& bulk);

  Result<void> take_entries(FrameStream& bulk, NodeId from, std::string_view body);
  Result<std::pair<protocol::FrameType, std::string_view>> take_frame(FrameStream& bulk);
  static Result<void> put_ack(FrameStream& bulk, SnapshotStatus status, std::string_view rest = {});
  bool can_receive(const replica::Replica& replica) const;
  bool makes_room(replica::Replica& replica, const raft::LogPosition& snapshot, uint64_t missing_bytes);

  bool must_give_way(NodeId to) const;
  void limit_rate(size_t bytes);  // suspends
  void report_failure(GroupId group, ReplicaId to);

  Env& env_;
  const Config& config_;
  Connections& connections_;
  const Liveness& liveness_;
  const replica::ReplicaTable& replicas_;
  replica::Storage& storage_;
  Instant sends_until_;  // the rate allows further bytes from then on
  fiber::Scope* scope_ = nullptr;
  fiber::Semaphore places_;                       // for snapshots that are being sent
  std::set<std::pair<NodeId, GroupId>> sending_;  // also those that wait for a place
  size_t receiving_ = 0;
  size_t entry_transfers_ = 0;   // of these, those with log entries
  uint64_t expected_bytes_ = 0;  // that the files of incoming snapshots still lack
  Alarm no_room_;
};

}  // namespace mneme::node
