// The bounds and intervals that a simulation may lower. The type of each field says who must agree on its value.
//
// Real nodes use the values below. A short simulation would never reach most of them, so it draws smaller ones
// (sim/store/plan/limits.cc). The store must be safe with any values from 1, or 1 ms. Code reads Env::tuning.
#pragma once

#include "core/base/default_tuning.h"
#include "core/base/time.h"
#include "core/store/limits.h"

namespace mneme {

struct Tuning {
  // Each node may have its own value, and a release may change it.
  template <class T>
  using Local = T;
  // Decides what a log entry does. All nodes need the same value, and another one needs a new cluster version.
  template <class T>
  using Replicated = T;
  // The same, and stored files depend on it: with another value they are misread or refused.
  template <class T>
  using Format = T;

  // limits.h explains these.
  Local<size_t> batch_commands = limits::kMaxBatchCommands;
  Local<size_t> batch_bytes = limits::kFullBatchBytes;
  Local<size_t> unsent_bytes = limits::kMaxUnsentBytes;
  Local<size_t> all_unsent_bytes = limits::kMaxAllUnsentBytes;
  Local<size_t> unplaced_connections = limits::kMaxUnplacedConnections;
  Local<size_t> unproven_peers = limits::kMaxUnprovenPeers;
  Local<size_t> waiting_reads = limits::kMaxWaitingReads;
  Local<size_t> peer_queue_bytes = limits::kMaxPeerQueueBytes;
  Local<size_t> forwards = limits::kMaxForwards;
  Local<size_t> forward_piece_bytes = limits::kForwardPieceBytes;
  Local<size_t> snapshot_transfers = limits::kMaxSnapshotTransfers;
  Local<size_t> group_commit_bytes = limits::kGroupCommitBytes;
  Local<size_t> writeback_bytes = limits::kWritebackBytes;  // only of sorted files
  Local<size_t> checkpoint_chunk_bytes = limits::kCheckpointChunkBytes;
  Format<size_t> max_sessions = limits::kMaxSessions;

  Local<Duration> join_pause = 500ms;       // between attempts to join a cluster
  Local<Duration> member_pause = 1s;        // between checks of this node's membership and address
  Local<Duration> handshake_timeout = 5s;   // for a connection to prove the cluster secret
  Local<Duration> reconnect_delay = 1s;     // longest mean pause before the next attempt to connect to a node
  Local<Duration> neighbour_interval = 5s;  // how often a node of a large cluster determines its neighbours
  Local<Duration> neighbour_kept = 60s;     // how long a node stays a neighbour after its last message
  Local<Duration> snapshot_timeout = 10s;   // a transfer without progress for so long is given up
  Local<Duration> map_repeat = 1s;          // a peer whose pings do not show a change of the map by then gets it again
  Local<Duration> map_save_pause = 1s;      // changes of the map within this time are saved together
  Local<Duration> map_history = 5s;         // how long earlier maps are kept, so that peers need only the changes
  Local<Duration> plan_interval = 1s;       // how often the leader of the meta group plans operations
  Local<Duration> size_interval = 10s;      // the size and load of a shard are reported at most this often
  Local<Duration> report_repeat = 1s;       // a report that the map does not show by then is repeated
  Local<Duration> sweep_delay = 250ms;      // from a key's expiry to its removal, if no read needs that earlier
  Local<Duration> wall_check = 5s;  // how often a leader with expiring keys compares its wall clock with the log
  // How often the meta group, which opens the sessions, hears that a session is in use. Far below session_idle.
  Local<Duration> session_check = 1min;
  Local<Duration> anchor_delay = 1s;  // a log that is idle for so long notes its end in its anchor (core/wal/anchor.h)

  // Storage.
  Local<size_t> cache_bytes = size_t{1} << 50;   // of the cache, whatever the budget allows
  Local<size_t> block_bytes = 4 * limits::kKiB;  // of a data block or an index page, before compression
  Local<size_t> file_bytes = 32 * limits::kMiB;  // of the entries of a sorted file
  Local<size_t> filter_bits = 16;        // for each key; about 1 in 1,000 absent keys then costs a read of a file
  Local<size_t> merge_runs = 4;          // runs of similar size that are merged; at least 2 are
  Local<size_t> open_files = 1024;       // descriptors for reading sorted files
  Local<size_t> loaders = 32;            // fibers that read keys from files
  Local<size_t> look_ahead_keys = 2048;  // that a replica has pinned for entries that it has not applied
  Local<size_t> sealed_changes = 4096;   // that are sorted at once
  Local<size_t> short_value_bytes = 4 * limits::kKiB;  // a longer value is loaded only for commands that need its bytes
  Local<size_t> expiry_window = 4096;                  // keys whose expiry is in memory, for each replica
  Local<size_t> cold_keys = 100'000;  // that a replay may have to read from files; then a checkpoint is due
  // Log entries and runs in memory of all replicas; then one is flushed.
  Local<size_t> unsaved_bytes = 192 * limits::kMiB;
  Local<size_t> backlog_bytes = 64 * limits::kMiB;  // committed and not applied; a follower then takes no more entries
  Local<size_t> turn_bytes = 256 * limits::kKiB;    // of entries that a replica applies before other fibers run
  Replicated<size_t> packed_fields = 128;           // a collection with more is large
  Replicated<size_t> script_work = 100'000'000;     // Lua instructions of one script

  // Work in one step of the storage engine.
  Local<size_t> slice_bytes = 64 * limits::kKiB;  // of a flush, merge or scan before other fibers run; about 0.1 ms
  Local<size_t> read_ahead_bytes = 128 * limits::kKiB;  // after a seek, a cursor doubles its reads up to this size
  Local<size_t> most_merged_runs = 16;                  // each holds a block, perhaps of 8 MiB; at least merge_runs are
  Local<size_t> unsealed_bytes = limits::kMiB;          // of changes that are sorted at once
  // Smaller runs in memory are merged, because each listing makes one.
  Local<size_t> small_run_bytes = 128 * limits::kKiB;
  Local<size_t> tidied_records = 8192;            // that the cache frees or evicts at once
  Local<size_t> warmed_keys = 16 * limits::kKiB;  // that warming the cache offers before it checks whether to go on
  Local<size_t> warmed_runs = 24;  // a table with more is not warmed; only the spills of one entry leave so many
  Local<size_t> short_visit_fields = 256;     // a visit of a large collection loads the pages of so many fields at once
  Local<size_t> zeroed_bytes = limits::kMiB;  // of the result of BITOP, before other fibers may run
  Local<size_t> listings_at_once = 64;  // commands about all keys that a transaction starts; each holds a snapshot
  // That loaders may hold together, or a quarter of the cache if that is more.
  Local<size_t> loading_bytes = 8 * limits::kMiB;
  Local<size_t> prefetch_from_keys = 4096;  // a smaller table is in the CPU's caches anyway
  Local<size_t> prefetched_keys = 64;       // at once; more would evict each other from the L1 and L2 caches

  // Costly units. Work is in about nanoseconds (core/kv/costs/meter.h).
  Local<size_t> turn_work = 2'000'000;   // of units and reads, before other fibers run
  Local<size_t> slow_work = 16'000'000;  // of the attempts of a unit; then it restarts in the slow lane
  // That an entry may add to the runs in memory without regard to their share.
  Local<size_t> spill_bytes = 8 * limits::kMiB;
  Local<size_t> least_unit_work = 3'000'000'000;  // that a leader allows a unit, however small the voters' memory is
  Local<size_t> least_unit_bytes = 64 * limits::kMiB;  // the same for what a unit holds

  // Structures in memory.
  Local<size_t> part_records = 1536;            // in a part of a slot's hash table, on average
  Local<size_t> tree_node_items = 64;           // in a node of a collection's B+tree; at least 4 are
  Local<size_t> page_bytes = 6 * limits::kKiB;  // of the fields in a leaf of that tree, unless it has only one
  Local<size_t> page_parts = 16;  // in which a page is stored, at most 255; then it is written whole again
  Local<size_t> compiled_script_bytes = 8 * limits::kMiB;  // that are cached; the newest script always is
  Local<size_t> least_collection_bytes = limits::kMiB;     // that a collection may have, however small the budget is

  // Search indexes.
  Local<size_t> index_bytes = size_t{1} << 50;  // of all indexes of a node, whatever the budget allows
  Local<size_t> built_keys = 4096;              // that a new index reads from one snapshot
  Local<size_t> bucket_numbers = 2048;          // in one bitmap of a NUMERIC attribute
  Local<size_t> linked_vectors = 4096;          // fewer are compared one by one as fast as a graph finds them

  // Checkpoints and the log.
  Local<size_t> checkpoint_fibers = 2;  // more would only compete for the same disk
  // Of runs, and of covered entries, that a replica may always have.
  Local<size_t> least_share_bytes = 64 * limits::kKiB;
  // Deletions from a smaller checkpoint cause no checkpoint of their own.
  Local<size_t> least_freed_bytes = 4 * limits::kMiB;
  Local<size_t> resting_bytes = 4 * limits::kMiB;  // an idle replica with so much unsaved takes a checkpoint
  Local<size_t> long_log_segments = 4;             // a log with more may be too long (core/replica/log_truncator.h)
  // That a leader may retain for a repair beyond twice its snapshot (core/replica/catch_up/followers.h).
  Local<size_t> retained_log_bytes = 256 * limits::kMiB;
  Local<size_t> segment_fill_bytes = limits::kWritebackBytes;  // of a new segment, zeroed between two syncs
  Local<Duration> slow_disk_calm = 30s;  // without a slow sync, until the disk no longer counts as slow
  Local<Duration> backup_pin = 5min;     // for which a checkpoint stays pinned for a backup that reads nothing
  // For so long an estimate of log time stays fresh (core/replica/log_clock.h). Even clocks whose rates differ by 5
  // percent stay within half a second.
  Local<Duration> fresh_log_time = 10s;

  // The shard map.
  Local<size_t> noticeable_bytes = limits::kMiB;  // a smaller change of a shard's size is not reported
  Local<size_t> caught_up_entries = 64;     // a learner this close to the leader's commit index may become a voter
  Local<size_t> map_commands = 64;          // in one batch to the meta group
  Local<size_t> pending_operations = 2048;  // that the planner allows in a cluster of any size
  Local<size_t> earlier_maps = 1024;  // that are kept for map_history; each takes only the memory of its changed parts
  Local<size_t> map_change_bytes = 64 * limits::kKiB;  // of remembered changes from other nodes

  // Connections.
  Local<size_t> long_request_bytes = 64 * limits::kKiB;  // longer requests and entries wait while a node has too many
  Local<size_t> job_bytes = 256 * limits::kKiB;  // of frames between nodes, from which another core encrypts them
  // Estimated replies at which a batch is executed before more is parsed.
  Local<size_t> batch_reply_bytes = limits::kMiB;
  Local<size_t> reply_piece_bytes = 64 * limits::kKiB;  // in one write, so that a slow reader still shows progress
  Local<size_t> scan_asks = 8;         // requests to shards in one SCAN, if they have fewer keys than the client wants
  Local<Duration> join_timeout = 10s;  // for the answer to a request to join
  Local<size_t> transaction_commands = limits::kMaxTransactionCommands;
  Local<size_t> large_transaction_commands = limits::kMaxLargeTransactionCommands;
  // Of a long batch in one entry or frame; a batch of over twelve such parts is staged.
  Local<size_t> staged_bytes = limits::kMiB;
  Local<size_t> awaited_bytes = limits::kMaxAwaitedBytes;
  Local<size_t> subscriber_bytes = limits::kMaxSubscriberBytes;
  Local<size_t> subscription_bytes = limits::kMaxSubscriptionBytes;
  Local<size_t> tracked_bytes = 16 * limits::kMiB;         // of the keys and prefixes that the node's clients cache
  Local<size_t> recent_change_bytes = 512 * limits::kKiB;  // that a replica keeps for them
  Local<size_t> published_bytes = limits::kMaxPublishedBytes;
  Local<size_t> audience_bytes = 24 * limits::kKiB;  // of the subscriptions that the log entry of a script lists
  Local<size_t> event_bytes = 16 * limits::kMiB;  // of keyspace events that are not sent yet; further ones are dropped
  // Such a write of the client library takes no further command.
  Local<size_t> library_write_bytes = 256 * limits::kKiB;
  Local<size_t> library_read_bytes = 16 * limits::kKiB;  // in one read of the client library

  // Commands, scripts and sessions.
  // Expired keys that an entry removes, and 2 more per command, to keep up with insertion.
  Replicated<size_t> swept_keys = 256;
  Replicated<size_t> swept_sessions = 64;  // the same for idle sessions
  // Of one hash that are removed together, so their pages must be in memory together.
  Replicated<size_t> swept_fields = 64;
  // If trimming removes so many fields for each that stays, copying the rest takes less than loading the inner pages.
  Replicated<size_t> trimmed_per_kept = 256;
  Replicated<size_t> scan_items = 16 * limits::kKiB;  // that one page of a scan looks at, whatever COUNT says
  Replicated<size_t> scan_bytes = limits::kMiB;       // a longer page takes no further item
  Replicated<size_t> packed_bytes = limits::kMaxPackedBytes;
  Replicated<size_t> nominal_page_bytes = 12 * limits::kKiB;  // that the meter counts for a path through a tree
  Replicated<size_t> free_lookups = 64;                       // in large values, before the meter counts a unit's paths
  // RENAME to another slot copies a smaller value, and moves a larger.
  Replicated<size_t> copied_value_bytes = 64 * limits::kKiB;
  Replicated<size_t> whole_string_bytes = 512 * limits::kKiB;  // a longer string is set in chunks
  Replicated<size_t> patched_string_bytes = 4 * limits::kKiB;  // a longer one gets chunks when a part of it is written
  Format<size_t> chunk_bytes = limits::kKiB;                   // of a large string
  Replicated<size_t> document_piece_bytes = 2000;              // a document of one such piece is still packed
  Replicated<size_t> document_bytes = limits::kMaxDocumentBytes;
  Replicated<size_t> remembered_creations = limits::kRememberedCreations;
  Replicated<size_t> loaded_script_bytes = limits::kMaxLoadedScriptBytes;
  Replicated<size_t> eval_script_bytes = limits::kMaxEvalScriptBytes;
  Replicated<size_t> reply_bytes = limits::kMaxReplyBytes;
  Replicated<size_t> delivery_bytes = limits::kFullDeliveryBytes;
  Replicated<size_t> command_work = limits::kMaxCommandWork;
  Replicated<size_t> script_command_work = limits::kMaxScriptWork;
  Replicated<size_t> script_total_work = 1'500'000'000;  // of one script with its commands, from cluster version 4 on
  // Of a unit that holds no data, however large the memory is; the same.
  Replicated<size_t> base_unit_work = 6'000'000'000;
  Replicated<size_t> entry_work = 250'000'000;  // after which the remaining units go into a later entry; the same
  Replicated<size_t> restored_bytes = 256 * limits::kMiB;  // of an unpacked payload of RESTORE; the same
  Format<size_t> session_replies = limits::kMaxSessionReplies;
  Replicated<size_t> session_bytes = 16 * limits::kMiB;  // of those replies
  // Of the replies that a session keeps for one sequence number; enough for GETSET of the largest value.
  Format<size_t> kept_reply_bytes = limits::kMaxValueBytes + 64;
  Replicated<Duration> session_idle = 1h;  // of log time without use, after which a session is unknown

  // Sizes that only the client's node checks. Error replies may name the real ones.
  Local<size_t> command_bytes = limits::kMaxCommandBytes;  // also of a transaction, and of the commands of one frame
  Local<size_t> large_command_bytes = limits::kMaxLargeCommandBytes;  // the same from cluster version 4 on
  // That a cross-shard transaction may write, if the memory allows (transactions/transaction_memory.h).
  Local<size_t> commit_bytes = limits::kMaxLargeCommandBytes - 256 * limits::kKiB;
  Local<size_t> locked_keys = 2 * limits::kMaxCommandArgs;  // the same; with more keys, it locks whole shards
  // Of all commit records on a node, if the memory allows; above that, long commits wait.
  Local<size_t> commit_record_bytes = 256 * limits::kMiB;
  Local<size_t> shared_work = 200'000'000;                  // of the units that share a commit
  Local<size_t> shared_units = limits::kMaxBatchCommands;   // the number of those units
  Local<size_t> wanted_bytes = limits::kMaxValueBytes / 4;  // of the names of the fields in one FETCH
  Local<size_t> sexp_answer_bytes = limits::kMaxSexpFrameBytes;
  Local<size_t> fetched_bytes = 1024 * limits::kMiB;  // that a cross-shard transaction may read, if the memory allows
  Replicated<size_t> script_heap_bytes = 1024 * limits::kMiB;  // that Lua may have, if the budget allows

  Local<size_t> attracting_writes = 100;            // per second, from which leaders follow the clients
  Local<size_t> passed_tombstones = 4096;           // in one listing, from which it counts towards a compaction
  Local<size_t> evicted_keys = 1024;                // in one round of eviction
  Local<size_t> copied_bytes = 256 * limits::kKiB;  // that a node sends to the staged shards of a reshard at once
};

inline constexpr Tuning kRealTuning;
inline const bool kTuningIsRegistered = register_default_tuning(kRealTuning);

}  // namespace mneme
