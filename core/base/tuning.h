// The bounds and intervals that a simulation may lower, because no format depends on them. Each node may have its own,
// unless a comment says that all nodes need the same.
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
  // How often the meta group, which opens the sessions, hears that a session is in use. Far below session_idle.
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

  // Work in one step of the storage engine.
  size_t slice_bytes = 64 * limits::kKiB;        // of a flush, merge or scan before other fibers run; about 0.1 ms
  size_t read_ahead_bytes = 128 * limits::kKiB;  // after a seek, a cursor doubles its reads up to this size
  size_t most_merged_runs = 16;                  // each holds a block, perhaps of 8 MiB; at least merge_runs are
  size_t unsealed_bytes = limits::kMiB;          // of changes that are sorted at once
  size_t small_run_bytes = 128 * limits::kKiB;   // smaller runs in memory are merged, because each listing makes one
  size_t tidied_records = 8192;                  // that the cache frees or evicts at once
  size_t warmed_keys = 16 * limits::kKiB;        // that warming the cache offers before it checks whether to go on
  size_t warmed_runs = 24;             // a table with more is not warmed; only the spills of one entry leave so many
  size_t short_visit_fields = 256;     // a visit of a large collection loads the pages of so many fields at once
  size_t zeroed_bytes = limits::kMiB;  // of the result of BITOP, before other fibers may run
  size_t listings_at_once = 64;        // commands about all keys that a transaction starts; each holds a snapshot
  size_t loading_bytes = 8 * limits::kMiB;  // that loaders may hold together, or a quarter of the cache if that is more
  size_t prefetch_from_keys = 4096;         // a smaller table is in the CPU's caches anyway
  size_t prefetched_keys = 64;              // at once; more would evict each other from the L1 and L2 caches

  // Costly units. Work is in about nanoseconds (core/kv/meter.h).
  size_t turn_work = 2'000'000;            // of units and reads, before other fibers run
  size_t slow_work = 16'000'000;           // of the attempts of a unit; then it restarts in the slow lane
  size_t spill_bytes = 8 * limits::kMiB;   // that an entry may add to the runs in memory without regard to their share
  size_t least_unit_work = 3'000'000'000;  // that a leader allows a unit, however small the voters' memory is
  size_t least_unit_bytes = 64 * limits::kMiB;  // the same for what a unit holds

  // Structures in memory.
  size_t part_records = 1536;            // in a part of a slot's hash table, on average
  size_t tree_node_items = 64;           // in a node of a collection's B+tree; at least 4 are
  size_t page_bytes = 6 * limits::kKiB;  // of the fields in a leaf of that tree, unless it has only one
  size_t page_parts = 16;                // in which a page is stored, at most 255; then it is written whole again
  size_t compiled_script_bytes = 8 * limits::kMiB;  // that are cached; the newest script always is
  size_t least_collection_bytes = limits::kMiB;     // that a collection may have, however small the budget is

  // Checkpoints and the log.
  size_t checkpoint_fibers = 2;                  // more would only compete for the same disk
  size_t least_share_bytes = 64 * limits::kKiB;  // of runs, and of covered entries, that a replica may always have
  size_t least_freed_bytes = 4 * limits::kMiB;   // deletions from a smaller checkpoint cause no checkpoint of their own
  size_t resting_bytes = 4 * limits::kMiB;       // an idle replica with so much unsaved takes a checkpoint
  size_t long_log_segments = 4;                  // a log with more may be too long (core/replica/log_truncator.h)
  size_t segment_fill_bytes = limits::kWritebackBytes;  // of a new segment, zeroed between two syncs
  Duration slow_disk_calm = 30s;                        // without a slow sync, until the disk no longer counts as slow
  Duration backup_pin = 5min;  // for which a checkpoint stays pinned for a backup that reads nothing
  // For so long an estimate of log time stays fresh (core/replica/log_clock.h). Even clocks whose rates differ by 5
  // percent stay within half a second.
  Duration fresh_log_time = 10s;

  // The shard map.
  size_t noticeable_bytes = limits::kMiB;  // a smaller change of a shard's size is not reported
  size_t caught_up_entries = 64;           // a learner this close to the leader's commit index may become a voter
  size_t map_commands = 64;                // in one batch to the meta group
  size_t pending_operations = 2048;        // that the planner allows in a cluster of any size
  size_t earlier_maps = 1024;  // that are kept for map_history; each takes only the memory of its changed parts
  size_t map_change_bytes = 64 * limits::kKiB;  // of remembered changes from other nodes

  // Connections.
  size_t long_request_bytes = 64 * limits::kKiB;  // longer requests and entries wait while a node has too many
  size_t batch_reply_bytes = limits::kMiB;       // estimated replies at which a batch is executed before more is parsed
  size_t reply_piece_bytes = 64 * limits::kKiB;  // in one write, so that a slow reader still shows progress
  size_t scan_asks = 8;         // requests to shards in one SCAN, if they have fewer keys than the client wants
  Duration join_timeout = 10s;  // for the answer to a request to join
  size_t transaction_commands = limits::kMaxTransactionCommands;
  size_t large_transaction_commands = limits::kMaxLargeTransactionCommands;
  size_t staged_bytes =
      limits::kMiB;  // of a long batch in one entry or frame; a batch of over twelve such parts is staged
  size_t awaited_bytes = limits::kMaxAwaitedBytes;
  size_t subscriber_bytes = limits::kMaxSubscriberBytes;
  size_t subscription_bytes = limits::kMaxSubscriptionBytes;
  size_t tracked_bytes = 16 * limits::kMiB;         // of the keys and prefixes that the node's clients cache
  size_t recent_change_bytes = 512 * limits::kKiB;  // that a replica keeps for them
  size_t published_bytes = limits::kMaxPublishedBytes;
  size_t audience_bytes = 24 * limits::kKiB;  // of the subscriptions that the log entry of a script lists
  size_t event_bytes = 16 * limits::kMiB;     // of keyspace events that are not sent yet; further ones are dropped
  size_t library_write_bytes = 256 * limits::kKiB;  // such a write of the client library takes no further command
  size_t library_read_bytes = 16 * limits::kKiB;    // in one read of the client library

  // These decide replies or replicated state, so all nodes need the same.
  size_t swept_keys = 256;     // expired keys that an entry removes, and 2 more per command, to keep up with insertion
  size_t swept_sessions = 64;  // the same for idle sessions
  size_t swept_fields = 64;    // of one hash that are removed together, so their pages must be in memory together
  // If trimming removes so many fields for each that stays, copying the rest takes less than loading the inner pages.
  size_t trimmed_per_kept = 256;
  size_t scan_items = 16 * limits::kKiB;  // that one page of a scan looks at, whatever COUNT says
  size_t scan_bytes = limits::kMiB;       // a longer page takes no further item
  size_t packed_bytes = limits::kMaxPackedBytes;
  size_t nominal_page_bytes = 12 * limits::kKiB;   // that the meter counts for a path through a tree
  size_t free_lookups = 64;                        // in large values, before the meter counts a unit's paths
  size_t copied_value_bytes = 64 * limits::kKiB;   // RENAME to another slot copies a smaller value, and moves a larger
  size_t whole_string_bytes = 512 * limits::kKiB;  // a longer string is set in chunks
  size_t patched_string_bytes = 4 * limits::kKiB;  // a longer one gets chunks when a part of it is written
  size_t chunk_bytes = limits::kKiB;               // must stay the same as long as the data does
  size_t remembered_creations = limits::kRememberedCreations;
  size_t loaded_script_bytes = limits::kMaxLoadedScriptBytes;
  size_t eval_script_bytes = limits::kMaxEvalScriptBytes;
  size_t reply_bytes = limits::kMaxReplyBytes;
  size_t delivery_bytes = limits::kFullDeliveryBytes;
  size_t command_work = limits::kMaxCommandWork;
  size_t script_command_work = limits::kMaxScriptWork;
  size_t script_total_work = 1'500'000'000;    // of one script with its commands, from cluster version 4 on
  size_t base_unit_work = 6'000'000'000;       // of a unit that holds no data, however large the memory is; the same
  size_t entry_work = 250'000'000;             // after which the remaining units go into a later entry; the same
  size_t restored_bytes = 256 * limits::kMiB;  // of an unpacked payload of RESTORE; the same
  size_t session_replies = limits::kMaxSessionReplies;
  size_t session_bytes = 16 * limits::kMiB;  // of those replies
  // Of the replies that a session keeps for one sequence number; enough for GETSET of the largest value.
  size_t kept_reply_bytes = limits::kMaxValueBytes + 64;
  Duration session_idle = 1h;  // of log time without use, after which a session is unknown

  // Sizes that only the client's node checks. Error replies may name the real ones.
  size_t command_bytes = limits::kMaxCommandBytes;  // also of a transaction, and of the commands of one frame
  size_t large_command_bytes = limits::kMaxLargeCommandBytes;  // the same from cluster version 4 on
  size_t loan_bytes =
      32 * limits::kMiB;                 // that a unit may write to the keys that it borrows; it may read twice as many
  size_t loan_keys = 64 * limits::kKiB;  // that it may borrow
  size_t loan_work = 200'000'000;        // of the units of a pipeline that share a loan
  size_t loan_units = 64;                // the number of those units
  size_t wanted_bytes = limits::kMaxValueBytes / 4;  // of the names of the fields that a loan fetches in one round
  size_t sexp_answer_bytes = limits::kMaxSexpFrameBytes;
};

}  // namespace mneme
