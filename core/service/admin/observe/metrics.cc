#include "core/service/admin/observe/metrics.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/service/admin/observe/readings.h"
#include "core/service/clients/write_admission.h"

namespace mneme::node {

namespace {

struct BucketBound {
  Duration limit;
  std::string_view label;
};
constexpr BucketBound kBucketBounds[] = {
    {25us, "0.000025"}, {100us, "0.0001"}, {250us, "0.00025"}, {500us, "0.0005"}, {1ms, "0.001"}, {2500us, "0.0025"},
    {5ms, "0.005"},     {10ms, "0.01"},    {25ms, "0.025"},    {50ms, "0.05"},    {100ms, "0.1"}, {250ms, "0.25"},
    {500ms, "0.5"},     {1s, "1"},         {2500ms, "2.5"},    {5s, "5"},         {10s, "10"}};

// Labels are numbers and names from the program, so none needs an escape.
std::string metric_label(std::string_view name, const auto& value) { return fmt::format("{}=\"{}\"", name, value); }

// Writes families of metrics: counter(), gauge() or histogram(), and then add() for each series of that family.
class Exposition {
 public:
  Exposition& counter(std::string_view name, std::string_view help) { return begin(name, "counter", help); }
  Exposition& gauge(std::string_view name, std::string_view help) { return begin(name, "gauge", help); }
  Exposition& histogram(std::string_view name, std::string_view help) { return begin(name, "histogram", help); }

  void add(uint64_t value, std::string_view labels = {}) { sample("", labels, std::to_string(value)); }
  void add(Duration value) { sample("", {}, millionths(value / 1us)); }
  void add_part(std::string_view part, uint64_t value) { add(value, metric_label("part", part)); }
  void add(const Histogram& durations, const std::string& labels = {}) {
    const std::string others = labels.empty() ? "" : labels + ',';
    uint64_t count = 0;
    Duration from{0};
    for (const BucketBound& bound : kBucketBounds) {
      count += durations.count_between(std::exchange(from, bound.limit), bound.limit);
      sample("_bucket", others + metric_label("le", bound.label), std::to_string(count));
    }
    sample("_bucket", others + metric_label("le", "+Inf"), std::to_string(durations.count()));
    sample("_sum", labels, millionths(durations.sum_us()));
    sample("_count", labels, std::to_string(durations.count()));
  }

  std::string text() && { return std::move(text_); }

 private:
  Exposition& begin(std::string_view name, std::string_view type, std::string_view help) {
    name_ = name;
    text_ += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n", name, help, type);
    return *this;
  }
  void sample(std::string_view suffix, std::string_view labels, std::string_view value) {
    text_.append(name_).append(suffix);
    if (!labels.empty()) text_.append("{").append(labels).append("}");
    text_.append(" ").append(value).append("\n");
  }

  std::string text_;
  std::string_view name_;  // The name of the current family.
};

void expose_commands(const Server& server, Exposition& out) {
  const Stats& stats = server.clients.stats;
  const CommandStats::ByName& used = stats.by_command.all();
  out.counter("mneme_commands_total", "Commands that this node's clients have sent, by command.");
  for (const auto& [name, counts] : used) out.add(counts->durations.count(), metric_label("command", name));
  out.counter("mneme_command_errors_total", "Commands of this node's clients that got an error reply, by command.");
  for (const auto& [name, counts] : used) out.add(counts->rejected + counts->failed, metric_label("command", name));
  out.histogram("mneme_command_duration_seconds",
                "Time from reading a command until its reply is ready, without waits in commands such as BLPOP.");
  for (const auto& [name, counts] : used) out.add(counts->durations, metric_label("command", name));
  out.counter("mneme_slow_commands_total", "Entries added to this node's SLOWLOG.")
      .add(server.monitoring.latency.slow_commands());
  out.counter("mneme_unknown_outcomes_total",
              "Commands answered with UNCERTAIN, which may or may not have been executed.")
      .add(stats.unknown_outcomes);
  const kv::Lookups& lookups = server.local.storage.announcer.lookups;
  out.counter("mneme_keyspace_hits_total", "Lookups by read commands that found their key.").add(lookups.hits);
  out.counter("mneme_keyspace_misses_total", "Lookups by read commands of a key that does not exist.")
      .add(lookups.misses);
}

void expose_clients(const Server& server, Exposition& out) {
  const Stats& stats = server.clients.stats;
  out.counter("mneme_connections_total", "Client connections that this node has accepted.").add(stats.connections);
  out.counter("mneme_rejected_connections_total",
              "Client connections refused because the node was at its limit of clients.")
      .add(stats.rejected_connections);
  out.counter("mneme_access_denied_total", "Refused logins, and commands refused for lack of permission, by reason.");
  for (size_t i = 0; i < kDenialReasons.size(); ++i)
    out.add(stats.denials[i], metric_label("reason", kDenialReasons[i]));
  out.gauge("mneme_clients", "Clients that are connected to this node.").add(server.clients.table.size());
  out.gauge("mneme_clients_limit",
            "The most clients that may connect: --max-clients, or less if open files are limited.")
      .add(server.clients.table.places());
  out.gauge("mneme_blocked_clients", "Clients that wait in a command such as BLPOP.")
      .add(blocked_clients(server.clients));
  out.counter("mneme_network_received_bytes_total", "Bytes received from clients, without traffic between nodes.")
      .add(stats.received.bytes);
  out.counter("mneme_network_sent_bytes_total", "Bytes sent to clients, without traffic between nodes.")
      .add(stats.sent.bytes);
}

void expose_transactions(const Server& server, const Readings& readings, Exposition& out) {
  const Coordinator::Counts& counts = server.router.coordinator().counts;
  out.counter("mneme_loans_total",
              "Cross-shard commands, transactions and scripts of this node's clients that have committed.")
      .add(counts.committed);
  out.counter("mneme_cross_shard_commits_total",
              "Commits of cross-shard transactions. Transactions that wait for the same key share one commit.")
      .add(counts.commits);
  out.counter("mneme_lock_escalations_total",
              "Times that a transaction or listing of this node's clients has locked all shards.")
      .add(counts.escalations);
  out.counter("mneme_loan_waits_total",
              "Times that a cross-shard transaction waited for the locks of another, or began again.")
      .add(counts.waits + counts.restarts);
  out.counter("mneme_loans_refused_total", "Cross-shard transactions rejected for their size or cost.")
      .add(counts.refused);
  out.gauge("mneme_locked_keys", "Keys that cross-shard transactions have locked in the shards that this node leads.")
      .add(readings.locked_keys);
  out.gauge("mneme_oldest_lock_seconds",
            "Age of the oldest lock of a cross-shard transaction in the shards that this node leads.")
      .add(Duration(1ms * readings.oldest_lock_ms));
  out.gauge("mneme_loan_debts", "Committed cross-shard transactions whose writes some shard may not have applied yet.")
      .add(readings.commit_records);
}

void expose_raft(const Server& server, const Readings& readings, Exposition& out) {
  const replica::Activity& activity = server.local.storage.activity;
  out.counter("mneme_raft_committed_entries_total", "Raft log entries committed, summed over this node's replicas.")
      .add(activity.committed_entries);
  out.counter("mneme_raft_elections_won_total", "Times that a replica on this node became the leader of its shard.")
      .add(activity.elections_won);
  out.counter("mneme_raft_leader_changes_total", "Times that a replica on this node learnt of a new leader.")
      .add(activity.leader_changes);
  out.counter("mneme_raft_snapshots_installed_total", "Snapshots of shards that this node has received and installed.")
      .add(activity.installed_snapshots);
  out.gauge("mneme_replicas", "Replicas on this node, of shards and of the shard map.")
      .add(server.local.replicas.all().size());
  out.gauge("mneme_replicas_leading", "Replicas on this node that lead their shard or the shard map.")
      .add(readings.leading);
  out.gauge("mneme_replicas_leaderless", "Replicas on this node that know no leader.").add(readings.leaderless);
  out.gauge("mneme_replicas_suspect",
            "Replicas on this node that may have lost log entries, and wait for a leader to restore them.")
      .add(readings.suspect);
  out.gauge("mneme_raft_apply_lag_entries", "Committed log entries not yet applied by this node's slowest replica.")
      .add(readings.apply_lag);
  out.gauge("mneme_raft_follower_lag_entries",
            "Committed log entries that the peer lacks: the maximum over the shards that this node leads.");
  for (const auto& [peer, lag] : readings.follower_lag) out.add(lag, metric_label("peer", peer.value));
  out.counter("mneme_catch_up_sent_bytes_total", "Bytes of snapshots and of retained log that this node has sent.")
      .add(activity.catch_up_bytes);
  out.gauge("mneme_catch_up_remaining_bytes", "Bytes that this node must still send to replicas that are catching up.")
      .add(readings.catch_up_bytes);
  out.gauge("mneme_catch_ups_stalled",
            "Replicas that catch up with a leader on this node, and have made no headway for 30 s.")
      .add(readings.stalled_catch_ups);
  out.gauge("mneme_retained_log_bytes", "Size of the log that this node keeps on disk for followers that lag.")
      .add(readings.retained_log_bytes);
}

void expose_sickness(const Server& server, Exposition& out) {
  out.gauge("mneme_sick", "1 if the node runs but has the fault that the label state names, such as disk_stalled.");
  for (const auto& [state, holds] : sick_states(server.clients)) out.add(holds, metric_label("state", state));
}

void expose_digests(const Server& server, Exposition& out) {
  std::map<NodeId, uint64_t> odd_replicas{{server.local.identity.node, 0}};
  for (const auto& [group, mismatch] : server.monitoring.digest_watch.mismatches())
    for (const NodeId node : mismatch.odd) ++odd_replicas[node];
  out.counter("mneme_digest_comparisons_total",
              "Times that the digest of a replica's data on this node was compared with other replicas.")
      .add(server.monitoring.digest_watch.comparisons());
  out.gauge("mneme_digest_mismatches",
            "Shards of this node in which the peer's data differs from that of a majority of replicas.");
  for (const auto& [node, count] : odd_replicas) out.add(count, metric_label("peer", node.value));
  out.counter("mneme_replicas_set_aside_total", "Replicas that this node has stopped because they differed.")
      .add(server.local.storage.activity.replicas_set_aside);
  out.gauge("mneme_set_aside_bytes", "Size of the files that this node keeps of replicas that differed.")
      .add(server.monitoring.set_aside.bytes());
}

void expose_map(const Server& server, Exposition& out) {
  const shard::Map& map = server.local.map.map();
  size_t underreplicated = 0;
  size_t pending = 0;
  for (const auto& [group, shard] : map.shards()) {
    size_t voters = 0;
    const replica::Replica* here = server.local.replicas.find(group);  // Only a leader knows the followers' lag.
    for (const auto& [replica, role] : shard.configuration())
      voters += role != shard::Role::kLearner && server.local.peers.liveness.seems_alive(replica.node) &&
                (here == nullptr || !here->followers().is_behind(ReplicaId(replica.node, replica.generation)));
    underreplicated += voters < map.wanted_replicas();
    pending += shard.pending() != nullptr;
  }
  size_t nodes = 0;
  size_t silent = 0;
  for (const auto& [id, node] : map.nodes()) {
    if (node.state == shard::NodeState::kRemoved) continue;
    ++nodes;
    silent += !server.local.peers.liveness.seems_alive(id);
  }
  out.gauge("mneme_node_info", "Always 1. The labels have the ids of this node and its cluster.")
      .add(1, fmt::format(R"(node="{}",cluster_id="{:016x}")", server.local.identity.node.value, map.cluster().value));
  out.gauge("mneme_cluster_version", "The cluster version, which rises when all nodes support a higher one.")
      .add(map.cluster_version());
  out.gauge("mneme_shards", "Shards of the cluster, without the shard map.").add(server.local.data_shards());
  out.gauge("mneme_shards_underreplicated",
            "Shards, including the shard map, with fewer healthy voters than the replication factor. Take the maximum "
            "over all nodes.")
      .add(underreplicated);
  out.gauge("mneme_shard_operations_pending",
            "Moves, splits and other changes of shards that are under way in the cluster.")
      .add(pending);
  out.gauge("mneme_nodes", "Nodes of the cluster, including nodes that are down.").add(nodes);
  out.gauge("mneme_nodes_silent", "Peers that this node expects to hear, but has not heard for two election timeouts.")
      .add(silent);
}

void expose_storage(const Server& server, const Readings& readings, Exposition& out) {
  const replica::Storage& storage = server.local.storage;
  const kv::Cache::Counts& cache = storage.cache->counts;
  out.gauge("mneme_keys", "Keys in the shards that this node leads. The sum over all nodes counts each key once.")
      .add(readings.led_keys);
  out.gauge("mneme_data_bytes",
            "Size of keys and values: of the cluster if it has max-data or evicts, else of this node's replicas.")
      .add(server.clients.data_bound.bytes());
  out.gauge("mneme_max_data_bytes",
            "The cluster's setting max-data, which bounds its keys and values; 0 if there is no bound.")
      .add(server.local.map.map().eviction().max_data);
  out.gauge("mneme_max_data_refusing", "1 if this node refuses writes because the data exceeds max-data.")
      .add(server.clients.data_bound.refuses_writes());
  out.gauge("mneme_evicted_keys", "Keys deleted by maxmemory-policy, summed over the replicas that this node has now.")
      .add(readings.evicted_keys);
  out.counter("mneme_cache_lookups_total", "Lookups of keys in this node's memory cache.").add(cache.lookups);
  out.counter("mneme_cache_misses_total", "Lookups of keys that missed the memory cache and went to the files on disk.")
      .add(cache.misses);
  out.counter("mneme_cache_evictions_total", "Keys dropped from the memory cache. They stay on disk.")
      .add(cache.evicted_keys);
  out.gauge("mneme_compaction_debt_bytes", "Bytes that the compactions under way on this node must still read.")
      .add(readings.compaction_debt_bytes);
  out.gauge("mneme_sorted_runs_max",
            "Sorted runs of the replica that has most. A read from disk may have to search each run.")
      .add(readings.max_runs);
  out.gauge("mneme_sorted_files", "Sorted files (SSTs), which hold this node's keys on disk.")
      .add(storage.files.counts().files);
  out.counter("mneme_sorted_reads_total", "Reads from the sorted files (SSTs) on this node's disk.")
      .add(storage.files.counts().reads);
  out.histogram("mneme_checkpoint_duration_seconds",
                "Time that a replica needs to save its state to disk as a checkpoint.")
      .add(storage.activity.checkpoints);
  out.histogram("mneme_compaction_step_duration_seconds", "Time that a compaction needs to write one sorted file.")
      .add(storage.activity.compaction_steps);
}

void expose_disk(const Server& server, Exposition& out) {
  const replica::SyncWatch& syncs = server.local.storage.activity.syncs;
  const DiskHealth disk = disk_health(server.clients);
  out.gauge("mneme_disk_used_bytes", "Size of this node's write-ahead log (wal) and of its sorted files (sorted).");
  out.add_part("wal", server.local.storage.activity.wal_bytes());
  out.add_part("sorted", server.local.storage.files.counts().bytes);
  out.counter("mneme_disk_written_bytes_total",
              "Bytes written to the write-ahead log (wal) and to sorted files (sorted).");
  out.add_part("wal", syncs.written_bytes());
  out.add_part("sorted", server.local.storage.files.counts().written_bytes);
  if (disk.free_bytes)
    out.gauge("mneme_disk_free_bytes", "Free space on the file system of the data directory.").add(*disk.free_bytes);
  out.gauge("mneme_disk_needed_bytes", "Free space below which this node's disk counts as full.")
      .add(server.clients.memory.disk.needed_bytes());
  out.gauge("mneme_disk_full", "1 if this node's disk has no room for writes.").add(disk.is_full);
  out.gauge("mneme_disk_slow", "1 if a sync of the write-ahead log has taken 500 ms or more within the last 30 s.")
      .add(disk.slow_sync > 0s);
  out.histogram("mneme_wal_sync_duration_seconds", "Time to write a batch to the write-ahead log and sync it.")
      .add(syncs.durations());
  out.gauge("mneme_wal_sync_pending_seconds",
            "Time that the current sync of the write-ahead log has taken so far; 0 if none runs.")
      .add(syncs.pending());
  out.counter("mneme_wal_slow_syncs_total", "Syncs of the write-ahead log that took 500 ms or more.")
      .add(syncs.slow_syncs());
}

void expose_memory(const Server& server, const Readings& readings, Exposition& out) {
  kv::Cache& cache = *server.local.storage.cache;
  out.gauge("mneme_memory_bytes", "Memory that this node uses, by kind of data.");
  out.add_part("records", cache.heap().bytes());
  out.add_part("unflushed", *cache.run_bytes());
  out.add_part("index", cache.page_bytes());
  out.add_part("log", server.clients.memory.log_bytes());
  out.add_part("sessions", readings.session_bytes);
  out.add_part("scripts", readings.script_bytes + server.local.storage.resources.lua->cached_bytes());
  out.add_part("requests", server.clients.memory.buffers.bytes());
  out.add_part("replies", server.clients.memory.replies.unsent_bytes);
  out.add_part("peers", peer_queue_bytes(server.clients));
  out.gauge("mneme_memory_account_bytes",
            "Memory by consumer. The cache gets what the other consumers leave of --max-memory.");
  for (const auto& [consumer, bytes] : server.local.storage.account.statement())
    out.add(bytes, metric_label("consumer", consumer));
  out.gauge("mneme_memory_used_bytes", "Memory that counts against --max-memory.").add(server.clients.memory.bytes());
  out.gauge("mneme_memory_full", "1 if writes are refused because this node lacks memory.")
      .add((memory_flags(server.clients) & kMemoryFull) != 0);
  if (server.clients.memory.limit() == 0) return;
  out.gauge("mneme_memory_limit_bytes", "This node's memory budget, --max-memory.").add(server.clients.memory.limit());
  if (server.local.ready)
    out.gauge("mneme_cache_limit_bytes", "The part of --max-memory that the cache of keys may use now.")
        .add(cache.limit);
}

void expose_process(const Server& server, Exposition& out) {
  const Config& config = server.local.config;
  out.gauge("mneme_build_info", "Always 1. The label version names the release that this node runs.")
      .add(1, metric_label("version", MNEME_VERSION));
  if (config.certificate_expiry)
    out.gauge("mneme_tls_certificate_expiry_timestamp_seconds",
              "Unix time at which this node's TLS certificate, or an authority of its chain, expires first.")
        .add(config.certificate_expiry());
  out.gauge("process_start_time_seconds", "Unix time at which the node started.")
      .add(server.monitoring.started_wall_ms / 1000);
  if (config.max_descriptors != 0)
    out.gauge("process_max_fds", "The most files and sockets that the node's process may have open.")
        .add(config.max_descriptors);
  if (!config.process_usage) return;
  const ProcessUsage usage = config.process_usage();
  out.counter("process_cpu_seconds_total", "User and system CPU time of the node's process.")
      .add(usage.cpu.user + usage.cpu.system);
  out.gauge("process_resident_memory_bytes", "Resident memory of the node's process, including the program's code.")
      .add(usage.resident_bytes);
}

}  // namespace

std::string metrics_text(const Server& server) {
  const Readings readings = take_readings(server.clients);
  Exposition out;
  expose_commands(server, out);
  expose_clients(server, out);
  expose_transactions(server, readings, out);
  out.gauge("mneme_last_backup_timestamp_seconds",
            "Unix time at which the cluster's last complete backup began; 0 if none is known.")
      .add(static_cast<uint64_t>(server.local.map.map().last_backup_ms() / 1000));
  expose_raft(server, readings, out);
  expose_sickness(server, out);
  expose_digests(server, out);
  if (server.local.map.version() != 0) expose_map(server, out);
  expose_storage(server, readings, out);
  expose_disk(server, out);
  expose_memory(server, readings, out);
  expose_process(server, out);
  return std::move(out).text();
}

}  // namespace mneme::node
