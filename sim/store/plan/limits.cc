#include "sim/store/plan/limits.h"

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
  X(script_work, "", 2000000, 10000000, "Lua instructions of one script")                                              \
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

Tuning tuning_of(const Options& options) {
  Tuning tuning;
#define X(name, ...) assign(tuning.name, options[#name]);
  MNEME_LIMITS(X)
  MNEME_STORAGE_LIMITS(X)
#undef X
  return tuning;
}

}  // namespace mneme::sim
