// The bounds and intervals that a simulation may lower, because no format and no client depends on them. Each node may
// have its own, except for max_sessions.
//
// Real nodes use the values below. A short simulation would never reach most of them, so it draws smaller ones
// (sim/store/plan/limits.cc). The store must be safe with any values from 1, or 1 ms. Code reads Env::tuning.
#pragma once

#include "core/base/limits.h"
#include "core/base/time.h"

namespace mneme {

struct Tuning {
  // limits.h explains these.
  size_t batch_commands = limits::kMaxBatchCommands;
  size_t batch_bytes = limits::kFullBatchBytes;
  size_t unsent_bytes = limits::kMaxUnsentBytes;
  size_t all_unsent_bytes = limits::kMaxAllUnsentBytes;
  size_t unplaced_connections = limits::kMaxUnplacedConnections;
  size_t unproven_peers = limits::kMaxUnprovenPeers;
  size_t waiting_reads = limits::kMaxWaitingReads;
  size_t peer_queue_bytes = limits::kMaxPeerQueueBytes;
  size_t forwards = limits::kMaxForwards;
  size_t forward_piece_bytes = limits::kForwardPieceBytes;
  size_t snapshot_transfers = limits::kMaxSnapshotTransfers;
  size_t group_commit_bytes = limits::kGroupCommitBytes;
  size_t writeback_bytes = limits::kWritebackBytes;  // only of checkpoints
  size_t checkpoint_chunk_bytes = limits::kCheckpointChunkBytes;
  size_t max_sessions = limits::kMaxSessions;  // decides what a state machine keeps, so all nodes need the same

  Duration join_pause = 500ms;       // between attempts to join a cluster
  Duration member_pause = 1s;        // between checks of this node's membership and address
  Duration handshake_timeout = 5s;   // for a connection to prove the cluster secret
  Duration reconnect_delay = 1s;     // longest mean pause before the next attempt to connect to a node
  Duration neighbour_interval = 5s;  // how often a node of a large cluster determines its neighbours
  Duration neighbour_kept = 60s;     // how long a node stays a neighbour after its last message
  Duration snapshot_timeout = 10s;   // a transfer without progress for so long is given up
  Duration map_repeat = 1s;          // a peer whose pings do not show a change of the map by then gets it again
  Duration map_save_pause = 1s;      // changes of the map within this time are saved together
  Duration map_history = 5s;         // how long earlier maps are kept, so that peers need only the changes
  Duration plan_interval = 1s;       // how often the leader of the meta group plans operations
  Duration size_interval = 10s;      // the size and load of a shard are reported at most this often
  Duration report_repeat = 1s;       // a report that the map does not show by then is repeated
  Duration sweep_delay = 250ms;      // from a key's expiry to its removal, if no read needs that earlier
  Duration wall_check = 5s;          // how often a leader with expiring keys compares its wall clock with the log
  // How often the meta group, which opens the sessions, hears that a session is in use. Far below kv::kSessionIdleMs.
  Duration session_check = 1min;
  Duration anchor_delay = 1s;  // a log that is idle for so long notes its end in its anchor (core/wal/anchor.h)
};

}  // namespace mneme
