#include "sim/store/plan/limits.h"

#include "sim/store/plan/options.h"

namespace mneme::sim {

namespace {

// Columns: member of Tuning, unit, range of the small values, description.
// clang-format off
#define MNEME_LIMITS(X)                                                                                                \
  X(batch_commands, "", 1, 8, "commands of a connection that are executed at once")                                    \
  X(batch_bytes, "bytes", 16, 4096, "size of such a batch")                                                            \
  X(unsent_bytes, "bytes", 1, 8192, "replies that one client has not read yet")                                        \
  X(all_unsent_bytes, "bytes", 1, 16384, "the same for all clients of a node")                                         \
  X(unplaced_connections, "", 4, 8, "connections above the limit of clients")                                          \
  X(unproven_peers, "", 4, 32, "connections that have not proven the secret")                                          \
  X(waiting_reads, "", 1, 8, "unanswered reads of a replica")                                                          \
  X(peer_queue_bytes, "bytes", 2048, 65536, "queue to another node")                                                   \
  X(forwards, "", 1, 8, "requests of other nodes that are served at once")                                             \
  X(forward_piece_bytes, "bytes", 16, 4096, "part of a forwarded reply in one frame")                                  \
  X(snapshot_transfers, "", 1, 2, "snapshots sent, or received, at once")                                              \
  X(group_commit_bytes, "bytes", 64, 16384, "records that share a sync")                                               \
  X(writeback_bytes, "bytes", 4096, 65536, "part of a sorted file between two syncs")                                  \
  X(checkpoint_chunk_bytes, "bytes", 64, 4096, "part of a sorted file in one write")                                   \
  X(max_sessions, "", 2, 12, "sessions that a group keeps")                                                            \
  X(join_pause, "ms", 20, 200, "between attempts to join")                                                             \
  X(member_pause, "ms", 100, 500, "between checks of a node's own membership")                                         \
  X(handshake_timeout, "ms", 500, 2000, "time to prove the secret")                                                    \
  X(reconnect_delay, "ms", 40, 400, "longest pause between attempts to connect")                                       \
  X(neighbour_interval, "ms", 100, 2000, "between choices of neighbours")                                              \
  X(neighbour_kept, "ms", 500, 5000, "time for which an unused connection stays")                                      \
  X(snapshot_timeout, "ms", 1000, 4000, "silence that ends a snapshot transfer")                                       \
  X(map_repeat, "ms", 10, 500, "until a change of the map is sent again")                                              \
  X(map_save_pause, "ms", 1, 300, "until a changed map is saved")                                                      \
  X(map_history, "ms", 1, 1000, "time for which earlier maps are kept")                                                \
  X(plan_interval, "ms", 100, 500, "between plans of the meta group's leader")                                         \
  X(attracting_writes, "", 1, 3, "writes per second from which leaders follow the clients")                            \
  X(evicted_keys, "", 4, 16, "keys in one round of eviction")                                                          \
  X(copied_bytes, "bytes", 256, 16384, "keys that a node sends at once in a reshard")                                  \
  X(size_interval, "ms", 500, 4000, "between reports of a shard's size")                                               \
  X(report_repeat, "ms", 50, 500, "until a report is repeated")                                                        \
  X(sweep_delay, "ms", 5, 100, "until an expired key is removed")                                                      \
  X(wall_check, "ms", 100, 2000, "between comparisons of wall clock and log time")                                     \
  X(anchor_delay, "ms", 10, 500, "until an idle log notes its end")                                                    \
  X(session_check, "ms", 200, 10000, "between signs of life of a session")                          \
  X(open_files, "", 1, 3, "descriptors for reading sorted files")                                                      \
  X(loaders, "", 1, 3, "fibers that read keys from files")                                                             \
  X(cold_keys, "", 4, 200, "keys that a replay may have to read from files")                                           \
  X(unsaved_bytes, "bytes", 2048, 65536, "log and runs in memory of all replicas")                                     \
  X(backlog_bytes, "bytes", 1, 4096, "entries that a follower has not applied")                                        \
  X(retained_log_bytes, "bytes", 16384, 1048576, "log that a leader retains for a repair, beyond twice its snapshot")   \
  X(script_work, "", 2000000, 10000000, "Lua instructions of one script")                                              \
  X(listings_at_once, "", 1, 2, "commands about all keys that a transaction starts at once")                           \
  X(loading_bytes, "bytes", 1, 4096, "records that loaders may hold together")                                         \
  X(compiled_script_bytes, "bytes", 32768, 262144, "compiled scripts that are cached")                                 \
  X(tracked_bytes, "bytes", 512, 2048, "keys that the clients of a node cache") \
  X(recent_change_bytes, "bytes", 256, 16384, "changed keys that a replica keeps for caching clients") \
  X(checkpoint_fibers, "", 1, 1, "checkpoints that are written at once")                                               \
  X(least_share_bytes, "bytes", 1024, 16384, "runs in memory that a replica may always have")                          \
  X(least_freed_bytes, "bytes", 512, 8192, "size from which a checkpoint is renewed after deletions")                  \
  X(resting_bytes, "bytes", 256, 16384, "unsaved bytes for which an idle replica takes a checkpoint")                  \
  X(long_log_segments, "", 1, 3, "segments beyond which the log may be too long")                                      \
  X(segment_fill_bytes, "bytes", 16384, 131072, "part of a new segment between two syncs")                             \
  X(slow_disk_calm, "ms", 500, 5000, "until a disk no longer counts as slow")                                          \
  X(fresh_log_time, "ms", 500, 4000, "until a replica's estimate of log time is stale")                                \
  X(join_timeout, "ms", 2000, 5000, "time for the answer to a request to join")                                        \
  X(noticeable_bytes, "bytes", 64, 4096, "change of a shard's size that is reported")                                  \
  X(caught_up_entries, "", 1, 8, "lag of a learner that may become a voter")                                           \
  X(map_commands, "", 1, 2, "commands in one batch to the meta group")                                                 \
  X(pending_operations, "", 1, 2, "operations that the planner allows at once")                                        \
  X(earlier_maps, "", 1, 4, "earlier maps that are kept")                                                              \
  X(map_change_bytes, "bytes", 64, 2048, "changes of the map that are remembered")                                     \
  X(batch_reply_bytes, "bytes", 16, 16384, "expected replies at which a batch is executed")                            \
  X(reply_piece_bytes, "bytes", 64, 1024, "part of queued replies in one write")                                       \
  X(scan_asks, "", 1, 2, "requests to shards in one SCAN")                                                             \
  X(library_write_bytes, "bytes", 1, 512, "commands in one write of the client library")                               \
  X(library_read_bytes, "bytes", 16, 512, "replies in one read of the client library")                                 \
  X(swept_keys, "", 1, 4, "expired keys that an entry removes, besides two for each command")                          \
  X(staged_bytes, "bytes", 24, 256, "part of a long batch in one entry")                                               \
  X(shared_units, "", 1, 3, "commands of any clients that share a cross-shard transaction")                               \
  X(locked_keys, "", 1, 6, "keys that such a transaction locks; with more, it locks whole shards") \
  X(commit_record_bytes, "bytes", 256, 8192, "commit records on a node, above which long commits wait")                \
  X(job_bytes, "bytes", 256, 8192, "frames that another core encrypts")                                                \
  X(wanted_bytes, "bytes", 256, 2048, "names of the fields that such a transaction fetches in one round")              \
  X(linked_vectors, "", 1, 4, "vectors from which an index builds a graph")                                            \
  X(turn_work, "", 100, 100000, "work of units before other fibers run")                                               \
  X(turn_bytes, "bytes", 1, 1024, "entries that are applied in one turn")

// The same for limits that are small together, in most seeds: the few kilobytes of a run reach none of the real ones.
#define MNEME_STORAGE_LIMITS(X)                                                                                        \
  X(cache_bytes, "bytes", 64, 262144, "records and pages in memory, beyond which they are evicted")                    \
  X(block_bytes, "bytes", 32, 4096, "block of a sorted file")                                                          \
  X(file_bytes, "bytes", 512, 65536, "sorted file")                                                                    \
  X(filter_bits, "", 1, 16, "bits for each key in the filter of a file")                                               \
  X(merge_runs, "", 2, 4, "runs of similar size that are merged")                                                      \
  X(look_ahead_keys, "", 1, 64, "keys that are loaded for entries before these are applied")                           \
  X(sealed_changes, "", 1, 256, "changes that are sorted at once")                                                     \
  X(short_value_bytes, "bytes", 1, 1024, "longest value that is loaded although a command does not need it")           \
  X(expiry_window, "", 1, 16, "keys whose expiry is in memory")                                                        \
  X(slice_bytes, "bytes", 128, 16384, "work of a flush, merge or scan before other fibers run")                        \
  X(read_ahead_bytes, "bytes", 256, 32768, "longest read of a cursor")                                                 \
  X(most_merged_runs, "", 2, 8, "most runs in one merge")                                                              \
  X(unsealed_bytes, "bytes", 256, 65536, "size of the changes that are sorted at once")                                \
  X(small_run_bytes, "bytes", 256, 32768, "runs in memory that are merged there")                                      \
  X(tidied_records, "", 4, 512, "records that are freed or evicted at once")                                           \
  X(warmed_keys, "", 1, 64, "keys that are read at once to warm the cache")                                            \
  X(warmed_runs, "", 2, 24, "runs above which the cache is not warmed")                                                \
  X(short_visit_fields, "", 1, 16, "fields of a collection whose pages are loaded at once")                            \
  X(zeroed_bytes, "bytes", 8, 4096, "part of the result of BITOP that is prepared at once")                            \
  X(swept_fields, "", 1, 8, "expired fields of a hash that are removed together")                                      \
  X(trimmed_per_kept, "", 1, 64, "ratio of removed to kept fields from which trimming copies the rest")                \
  X(slow_work, "", 500, 4000000, "work of a unit from which it runs in the slow lane")                                 \
  X(spill_bytes, "bytes", 16, 65536, "runs in memory that an entry may add before it waits for a flush")               \
  X(prefetch_from_keys, "", 1, 256, "keys from which a table's records are prefetched")                                \
  X(long_request_bytes, "bytes", 64, 4096, "longer requests wait while a node has too many") \
  X(passed_tombstones, "", 1, 16, "deleted keys in one listing from which it counts towards a compaction")             \
  X(prefetched_keys, "", 1, 16, "keys that are prefetched at once")                                                    \
  X(part_records, "", 1, 8, "records in a part of a slot's hash table")                                                \
  X(tree_node_items, "", 4, 12, "fields in a node of a collection's tree")                                             \
  X(page_bytes, "bytes", 64, 2048, "fields in a leaf of that tree")                                                    \
  X(page_parts, "", 1, 8, "entries in which a page is stored")                                                         \
  X(free_lookups, "", 1, 16, "lookups in large values that a unit need not pay for")                                   \
  X(copied_value_bytes, "bytes", 1, 512, "size from which RENAME moves a value to another slot without copying")       \
  X(whole_string_bytes, "bytes", 64, 524288, "longest string that is set in one piece")                                \
  X(patched_string_bytes, "bytes", 2, 256, "longest string that is copied when a part of it is written")               \
  X(chunk_bytes, "bytes", 4, 512, "piece of a longer string")                                                          \
  X(document_piece_bytes, "bytes", 4, 128, "piece of a JSON document")                                                  \
  X(built_keys, "", 1, 8, "keys that a new index reads from one snapshot")                                             \
  X(bucket_numbers, "", 2, 8, "numbers in one bitmap of an index")                                                     \
  X(packed_bytes, "bytes", 64, 1024, "size of a collection that lies in its key's record")                             \
  X(packed_fields, "", 1, 16, "fields of a hash that lies in its key's record")
// clang-format on

constexpr int64_t as_option(size_t value) { return static_cast<int64_t>(value); }
constexpr int64_t as_option(Duration value) { return value / 1ms; }
void assign(size_t& member, int64_t option) { member = static_cast<size_t>(option); }
void assign(Duration& member, int64_t option) { member = std::chrono::milliseconds(option); }

constexpr OptionSpec kLimitSpecs[] = {
#define X(name, unit, from, to, what) \
  {"limits", #name, unit, 1, as_option(Tuning().name), from, to, what, Spread::kSeldom, as_option(Tuning().name)},
    MNEME_LIMITS(X)
#undef X
#define X(name, unit, from, to, what) \
  {"storage", #name, unit, 1, as_option(Tuning().name), from, to, what, Spread::kMagnitudes, as_option(Tuning().name)},
        MNEME_STORAGE_LIMITS(X)
#undef X
};

}  // namespace

std::span<const OptionSpec> kv_limit_specs() { return kLimitSpecs; }

std::span<const NamedLimit> named_limits() {
  // clang-format off
  static constexpr NamedLimit kLimits[] = {
#define X(name, ...) {#name, &Tuning::name},
      MNEME_STORAGE_LIMITS(X) X(eval_script_bytes) X(forwards) X(least_collection_bytes) X(nominal_page_bytes)
      X(reply_bytes) X(script_command_work) X(session_replies) X(subscription_bytes) X(swept_keys)
#undef X
  };
  // clang-format on
  return kLimits;
}

Tuning tuning_of(const Options& options) {
  Tuning tuning;
#define X(name, ...) assign(tuning.name, options[#name]);
  MNEME_LIMITS(X)
  MNEME_STORAGE_LIMITS(X)
#undef X
  for (size_t* limit : {&tuning.reply_bytes, &tuning.delivery_bytes, &tuning.command_work, &tuning.script_command_work,
                        &tuning.least_collection_bytes, &tuning.least_unit_work, &tuning.least_unit_bytes,
                        &tuning.script_total_work, &tuning.base_unit_work, &tuning.entry_work})
    *limit /= static_cast<size_t>(options[KvOption::scale]);
  // These are options, too, so they may be smaller still.
  for (size_t Tuning::* limit :
       {&Tuning::script_work, &Tuning::unsent_bytes, &Tuning::all_unsent_bytes, &Tuning::batch_reply_bytes,
        &Tuning::loading_bytes, &Tuning::unsealed_bytes, &Tuning::turn_work, &Tuning::slow_work, &Tuning::spill_bytes,
        &Tuning::compiled_script_bytes, &Tuning::peer_queue_bytes, &Tuning::forward_piece_bytes,
        &Tuning::long_request_bytes, &Tuning::backlog_bytes, &Tuning::kept_reply_bytes, &Tuning::whole_string_bytes,
        &Tuning::read_ahead_bytes})
    tuning.*limit = std::min(tuning.*limit, Tuning().*limit / static_cast<size_t>(options[KvOption::scale]));
  tuning.script_heap_bytes = 0;  // the least; most simulated nodes have no budget
  tuning.nominal_page_bytes = std::max(2 * tuning.page_bytes, limits::kKiB);
  // A value of thousands of chunks or parts takes long, and shows no more than one of a hundred.
  const auto value_bytes = static_cast<size_t>(options[KvOption::value_bytes]);
  tuning.chunk_bytes = std::clamp(value_bytes, tuning.chunk_bytes, Tuning().chunk_bytes);
  tuning.staged_bytes = std::clamp(2 * value_bytes, tuning.staged_bytes, Tuning().staged_bytes);
  return tuning;
}

Tuning varied_for_node(Tuning tuning, uint32_t machine) {
  const uint32_t step = (machine - 1) % 3;
  if (tuning.cache_bytes < limits::kMiB) tuning.cache_bytes <<= step;
  tuning.page_bytes += tuning.page_bytes / 4 * step;
  tuning.tree_node_items += step;
  return tuning;
}

Tuning with_small_storage(Tuning tuning, const Fate& fate) {
#define X(name, unit, from, to, what) tuning.name = fate.magnitude(from, to, Choice::kSwarm, xxh3(#name));
  MNEME_STORAGE_LIMITS(X)
#undef X
  return tuning;
}

Tuning with_reply_limits(Tuning tuning) {
  tuning.reply_bytes = 2000;
  tuning.delivery_bytes = 500;
  tuning.scan_items = 4;
  tuning.scan_bytes = 100;
  tuning.command_work = 5000;
  tuning.script_command_work = 100'000;
  tuning.script_total_work = 20'000'000;
  tuning.base_unit_work = 1'000'000'000;
  tuning.entry_work = 1'000'000;
  tuning.least_unit_work = 100'000'000;
  tuning.least_unit_bytes = 256 * limits::kKiB;
  tuning.restored_bytes = 99;  // three elements of one byte
  tuning.remembered_creations = 4;
  tuning.loaded_script_bytes = tuning.eval_script_bytes = 1040;  // two scripts of eight bytes
  tuning.session_replies = 4;
  tuning.session_bytes = 2000;
  tuning.kept_reply_bytes = 1013;  // a value of 1,000 bytes
  tuning.session_idle = 5s;
  tuning.swept_sessions = 1;
  tuning.least_collection_bytes = 1024;
  tuning.transaction_commands = tuning.large_transaction_commands = 8;
  tuning.command_bytes = tuning.large_command_bytes = 70'000;
  tuning.sexp_answer_bytes = 1000;
  tuning.awaited_bytes = 200;
  tuning.subscriber_bytes = 1000;
  tuning.subscription_bytes = 600;
  tuning.published_bytes = 500;
  tuning.audience_bytes = 24;  // one channel, or one word
  tuning.event_bytes = 200;
  tuning.commit_bytes = 1500;
  tuning.fetched_bytes = 3000;
  tuning.locked_keys = 5;
  tuning.shared_work = 5'000'000;
  tuning.backup_pin = 2s;
  tuning.document_bytes = 1000;
  tuning.index_bytes = 20'000;
  return tuning;
}

}  // namespace mneme::sim
