// The options of the store as a system under test, besides those of every world (sim/world/world_options.h) and the
// counts of its faults and operations (sim/faults, faults/faults.h).
#pragma once

#include <span>

#include "core/store/rules.h"
#include "sim/world/options.h"
#include "sim/world/world_options.h"

namespace mneme::sim {

// Columns: section, name, unit (or the names of the values from 0 on), lowest, highest, range of draws, description;
// then OptionSpec::spread and OptionSpec::usual, if values are not drawn evenly.
// clang-format off
#define MNEME_KV_OPTIONS(X)                                                                                            \
  X(cluster, nodes, "", 1, 9, 3, 5, "number of nodes; drawn values are odd")                                           \
  X(cluster, shards, "", 1, 64, 1, 4, "number of shards at the beginning")                                             \
  X(cluster, copies, "", 1, 9, 2, 5, "replication factor, once that many nodes are up", kSeldom, 3)                    \
  X(cluster, balance, "", 0, 1, 0, 1, "1: repair, spread and balance replicas automatically")                          \
  X(cluster, lost_after, "ms", 100, 86400000, 3000, 30000, "silence after which a node's replicas are replaced")       \
  X(cluster, election_timeout, "ms", 20, 60000, 300, 1200, "minimum election timeout")                                 \
  X(cluster, heartbeat, "ms", 5, 10000, 60, 200, "heartbeat interval")                                                 \
  X(cluster, tick, "us", 0, 100000, 4000, 10000, "granularity of a node's timers; 0: they are exact", kEven, 0)        \
  X(cluster, request_timeout, "ms", 50, 60000, 300, 3000, "time after which a node reports an unknown outcome")        \
  X(cluster, segment, "KiB", 64, 65536, 64, 512, "size of a segment of the write-ahead log", kMagnitudes)              \
  X(cluster, checkpoint, "KiB", 4, 1048576, 4, 256, "log that a replica applies between checkpoints", kMagnitudes, 16) \
  X(cluster, keep_entries, "", 0, 1000000, 0, 1000, "entries that stay in memory after a checkpoint", kMagnitudes)     \
  X(cluster, max_append, "bytes", 64, 1048576, 64, 1048576, "maximum size of an append message", kMagnitudes, 256)     \
  X(cluster, max_inflight, "", 1, 1024, 1, 64, "maximum number of appends in flight to a follower", kMagnitudes)       \
  X(cluster, memory, "KiB", 0, 1048576, 8, 24, "a node's budget of memory, as --max-memory; 0: none", kEven, 0)        \
  X(cluster, leases, "", 0, 1, 0, 1, "1: leaders answer reads under a lease, without asking others")                   \
  X(cluster, lease, "percent", 1, 100, 30, 100, "lease duration, relative to the election timeout")                    \
  X(cluster, max_drift, "ppm", 2000, 900000, 2000, 200000, "clock drift that nodes with leases allow for")             \
  X(cluster, link_all_up_to, "", 0, 1000, 1, 1, "most nodes that all connect to each other", kSeldom, 16)              \
  X(cluster, split_above, "KiB", 16, 8388608, 8388608, 8388608, "size above which a shard is split automatically")     \
  X(cluster, discovery, "", 0, 1, 1, 1, "1: founders have no ids, and find each other as with --founders", kSeldom, 0) \
  X(cluster, racks, "", 0, 9, 1, 2, "racks over which the nodes are spread; 0: they have none", kEven, 0)              \
  X(cluster, previous_release, "", 0, 1, 1, 1, "1: the founders run the last release, until an upgrade", kEven, 0)     \
  X(cluster, old_entries, "", 0, 1, 0, 0, "1: the log has entries of cluster version 3, so collections are flat")      \
  X(cluster, scale, "", 1, 256, 1, 1, "divides the limits of a command, transaction or script, and of replies")        \
  X(cluster, workers, "", 0, 1, 0, 1, "1: flushes and merges are jobs on other cores, as with --threads 2")            \
  X(cluster, together, "", 0, 1, 1, 1, "1: placement rules cover some keys, as with --together", kSeldom, 0)           \
  X(cluster, events, "", 0, 1, 0, 1, "1: with applications, nodes publish the keyspace events of strings")             \
  X(limits, uncommitted, "bytes", 1, 67108864, 256, 65536, "proposals that are not committed", kSeldom, 67108864)      \
  X(limits, snapshot_chunk, "bytes", 64, 262144, 512, 262144, "part of a snapshot in one frame", kMagnitudes, 4096)    \
  X(limits, split_writes, "", 1, 20000, 10, 100, "writes per second above which a shard is split", kSeldom, 20000)     \
  X(limits, send_window, "KiB", 1, 65536, 4, 32, "bytes of a connection that are sent and not read", kSeldom, 256)     \
  X(workload, idle_clients, "", 0, 10000, 150, 250, "connections that idle and use up descriptors", kSeldom, 0)        \
  X(workload, clients, "", 1, 64, 2, 36, "client processes", kMagnitudes, 4)                                           \
  X(workload, operations, "", 1, 1000000, 300, 3000, "planned operations of all clients", kMagnitudes, 2600)           \
  X(workload, calm, "ms", 0, 86400000, 10000, 16000, "time for which clients go on after the faults", kEven, 0)        \
  X(workload, client_timeout, "ms", 50, 60000, 300, 2500, "time after which a client gives up on a reply")             \
  X(workload, keys, "", 1, 100000, 2, 2000, "keys that the clients share", kMagnitudes, 3)                             \
  X(workload, hot_key, "percent", 0, 100, 0, 60, "share of operations that go to the first key in any case")           \
  X(workload, value_bytes, "bytes", 8, 1048576, 8, 1000, "minimum size of a written value", kMagnitudes)               \
  X(workload, large_values, "ppm", 0, 1000000, 10000, 10000, "share of values that are up to 100 times larger")        \
  X(workload, mix_get, "", 0, 1000, 20, 50, "weight of GET among the operations")                                      \
  X(workload, mix_set, "", 0, 1000, 10, 40, "weight of SET")                                                           \
  X(workload, mix_del, "", 0, 1000, 0, 10, "weight of DEL")                                                            \
  X(workload, mix_cas, "", 0, 1000, 0, 20, "weight of CAS")                                                            \
  X(workload, mix_incr, "", 0, 1000, 0, 20, "weight of INCRBY")                                                        \
  X(workload, mix_append, "", 0, 1000, 0, 20, "weight of APPEND")                                                      \
  X(workload, mix_expire, "", 0, 1000, 0, 10, "weight of SET PX and PEXPIRE")                                          \
  X(workload, mix_getset, "", 0, 1000, 0, 10, "weight of GETSET and SETNX")                                            \
  X(workload, retrying, "percent", 0, 100, 0, 60, "clients that retry like redis-py, without a session")               \
  X(workload, sessions, "percent", 0, 100, 0, 60, "clients that use sessions")                                         \
  X(workload, library, "percent", 0, 100, 0, 60, "clients that use the client library")                                \
  X(workload, transferring, "percent", 0, 100, 0, 0, "clients with only the generated workload's `bank`")              \
  X(workload, hashes, "percent", 0, 100, 0, 0, "clients with only its `hashes`")                                       \
  X(workload, keyspace, "percent", 0, 100, 0, 0, "clients with only its `keyspace`: MSET, MGET, SCAN and the like")    \
  X(workload, applications, "percent", 0, 100, 30, 100, "clients of the generated workload", kEven, 0)                 \
  X(workload, application, "any|collections|work_queue|bank|consumer_group|subscribers|caches|"  \
    "functions|connections|list_append|rivals|one_redis|search", 0, 12, 0, 0, "its only feature; any: each is drawn") \
  X(workload, data_types, "percent", 0, 100, 0, 0, "clients that only send generated commands of all data types")      \
  X(workload, costly, "", 0, 8, 0, 0, "clients whose commands need much time and much of the memory")                  \
  X(workload, max_data, "KiB", 0, 1024, 16, 64, "room for keys that may be evicted; 0: no eviction", kEven, 0)         \
  X(workload, pipelining, "percent", 0, 100, 0, 60, "clients that pipeline, except for retrying ones")                 \
  X(workload, pipeline, "", 2, 1000, 2, 16, "maximum number of commands in a pipeline")                                \
  X(workload, transactions, "percent", 0, 100, 0, 60, "pipelining clients that use MULTI, if there is one shard")      \
  X(workload, readonly, "percent", 0, 100, 0, 60, "clients that read from followers, unless they use the library")     \
  X(workload, transcripts, "", 0, 10000, 0, 0, "scripts of commands that are played during the faults")                \
  X(workload, user_changes, "", 0, 100, 4, 8, "times that two administrators change a user at once", kSeldom, 0)       \
  X(workload, setting_changes, "", 0, 1000, 0, 16, "times that an administrator changes a setting or pauses clients")  \
  X(workload, backups, "", 0, 1000, 2, 8, "backups during the faults; the last one is restored", kEven, 0)             \
  X(faults, regime, "recoverable|unrestricted", 0, 1, 1, 1, "disks that may be damaged: a minority, or any", kEven, 0) \
  X(faults, limit, "kept|lifted", 0, 1, 0, 0, "limit of silent rollback (faults/rollback.cc); lifted: expect violations")  \
  X(properties, timed, "", 0, 1, 1, 1, "1: limits are real, and time is judged; 0: they may be tiny", kEven, 0)  \
  X(properties, audit, "reads|service|restart", 0, 2, 1, 2, "how far the healed cluster is examined", kEven, 0)        \
  X(properties, audit_commands, "", 0, 1, 0, 0, "1: plays some scripts of commands, and implies audit_views")          \
  X(properties, audit_views, "", 0, 1, 1, 1, "1: the audit checks views, metrics, expiry and silence", kSeldom, 0)     \
  X(properties, audit_operations, "", 0, 1, 1, 1, "1: the audit splits, moves and drains", kSeldom, 0)                 \
  X(properties, audit_limits, "", 0, 1, 0, 0, "1: plays some scripts of limits")                                       \
  X(properties, procedures, "", 0, 1000, 0, 0, "scripts of operators that are played, each on a new cluster")          \
  X(properties, bulk_keys, "", 10, 100000, 10, 300, "keys that are loaded before those operations", kMagnitudes)       \
  X(properties, specification, "", 0, 1, 1, 1, "1: each step of a replica must follow the specification of Raft")      \
  X(properties, memory_allowance, "KiB", 0, 1048576, 8192, 8192, "what a node may allocate beyond twice its memory")   \
  X(properties, longest_turn, "ms", 0, 600000, 0, 0, "time for which a node may compute without a break; 0: any")      \
  X(properties, longest_wait, "ms", 0, 600000, 0, 0, "work of a replica until it applies the next entry; 0: any")      \
  X(properties, heal, "all|quorum", 0, 1, 0, 1, "nodes that must recover first when faults end; then all")
// clang-format on

inline constexpr uint32_t kVersionOfFlatValues = first_version_with(&Rules::paged_values) - 1;

enum class KvOption : uint8_t {
#define X(section, name, ...) name,
  MNEME_KV_OPTIONS(X)
#undef X
};

std::span<const OptionSpec> specs_of(KvOption);

// kInvalid: options contradict each other, which only given ones can.
Result<void> check_options(const Options& options);

// The lowest rate error, in ppm, that faults may give a clock. With leases the error stays within the option `drift`;
// otherwise a clock may stand still.
int32_t slowest_clock(const Options& options);

enum class Audit : int64_t { kReads, kService, kRestart };  // each includes those before; see oracles/audit
inline bool may_damage_any_disk(const Options& options) { return options[KvOption::regime] != 0; }
// A run is timed or tight. A tight one may have limits and devices with which nobody can say how long a command takes.
// So only safety is judged during its faults, and its devices become fast when these end.
inline bool is_timed(const Options& options) { return options[KvOption::timed] != 0; }
// With OOM, also if no disk is full.
inline bool may_refuse_writes(const Options& options) {
  return options[KvOption::memory] != 0 || options[KvOption::max_data] != 0;
}
inline bool heals_quorum_first(const Options& options) { return options[KvOption::heal] != 0; }

}  // namespace mneme::sim
