// The bounds and intervals that a simulation may lower, because no format and no client depends on them. Each node may
// have its own, except for max_sessions, packed_fields and script_work.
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
  size_t writeback_bytes = limits::kWritebackBytes;  // only of sorted files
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

  // Storage.
  size_t cache_bytes = size_t{1} << 50;   // of the cache, whatever the budget allows
  size_t block_bytes = 4 * limits::kKiB;  // of a data block or an index page, before compression
  size_t file_bytes = 32 * limits::kMiB;  // of the entries of a sorted file
  size_t filter_bits = 16;                // for each key; about 1 in 1,000 absent keys then costs a read of a file
  size_t merge_runs = 4;                  // runs of similar size that are merged; at least 2 are
  size_t open_files = 1024;               // descriptors for reading sorted files
  size_t loaders = 32;                    // fibers that read keys from files
  size_t look_ahead_keys = 2048;          // that a replica has pinned for entries that it has not applied
  size_t sealed_changes = 4096;           // that are sorted at once
  size_t short_value_bytes = 4 * limits::kKiB;  // a longer value is loaded only for commands that need its bytes
  size_t expiry_window = 4096;                  // keys whose expiry is in memory, for each replica
  size_t cold_keys = 100'000;                   // that a replay may have to read from files; then a checkpoint is due
  size_t unsaved_bytes = 192 * limits::kMiB;    // log entries and runs in memory of all replicas; then one is flushed
  size_t backlog_bytes = 64 * limits::kMiB;     // committed and not applied; a follower then takes no more entries
  size_t turn_bytes = 256 * limits::kKiB;       // of entries that a replica applies before other fibers run
  size_t packed_fields = 128;        // a collection with more is large; decides replies, so all nodes need the same
  size_t script_work = 100'000'000;  // Lua instructions of one script; all nodes need the same
};

}  // namespace mneme
