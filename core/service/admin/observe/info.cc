#include "core/service/admin/observe/info.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "core/base/hash.h"
#include "core/kv/commands/scripting/libraries.h"
#include "core/kv/table/keyspaces.h"
#include "core/kv/table/table.h"
#include "core/service/admin/observe/keyspace_counts.h"
#include "core/service/admin/observe/readings.h"
#include "core/service/admin/sentinel/sentinel.h"
#include "core/service/notify/blocking/waiter.h"
#include "core/service/server/server.h"

namespace mneme::node {

namespace {

std::string human(uint64_t bytes) {
  constexpr const char* kUnits[] = {"B", "K", "M", "G", "T"};
  size_t unit = 0;
  uint64_t whole = bytes;
  uint64_t rest = 0;
  while (whole >= 1024 && unit + 1 < std::size(kUnits)) {
    rest = whole % 1024;
    whole /= 1024;
    ++unit;
  }
  return unit == 0 ? fmt::format("{}B", whole) : fmt::format("{}.{:02}{}", whole, rest * 100 / 1024, kUnits[unit]);
}

std::string microseconds_text(Duration taken) { return fmt::format("{}.{:03}", taken / 1us, taken % 1us / 1ns); }

std::string percentiles_us(const Histogram& durations) {
  return fmt::format("p50={},p99={},p99.9={}", microseconds_text(durations.quantile(500'000)),
                     microseconds_text(durations.quantile(990'000)), microseconds_text(durations.quantile(999'000)));
}

// Appends the fields of one section.
class Fields {
 public:
  explicit Fields(std::string& out) : out_(out) {}
  void operator()(std::string_view name, const auto& value) {
    out_.append(name).append(1, ':').append(fmt::to_string(value)).append("\r\n");
  }

 private:
  std::string& out_;
};

template <bool is_sentinel>
void put_server(const Server& server, Fields field) {
  const std::string_view mode = is_sentinel ? "sentinel" : server.local.clustered() ? "cluster" : "standalone";
  field("redis_version", "7.2.4");
  field("redis_git_sha1", "00000000");
  field("server_name", "mneme");
  field("mneme_version", MNEME_VERSION);
  field("redis_mode", mode);
  field("server_mode", mode);
  field("arch_bits", 8 * sizeof(void*));
  const uint64_t process =
      fold(server.local.identity.incarnation.value, static_cast<uint64_t>(server.monitoring.started_wall_ms));
  field("run_id", fmt::format("{:016x}{:016x}{:08x}", server.local.identity.cluster.value, process,
                              server.local.identity.node.value));
  if (server.local.config.process_usage) field("process_id", server.local.config.process_usage().id);
  field("availability_zone", server.zone);
  field("tcp_port", is_sentinel ? server.local.config.sentinel.port : server.local.config.listen.port);
  field("server_time_usec", server.local.env.clock.wall().ms * 1000);
  field("uptime_in_seconds", (server.local.env.clock.now() - server.monitoring.started) / 1s);
  field("uptime_in_days", (server.local.env.clock.now() - server.monitoring.started) / 24h);
}

void put_clients(const Server& server, Fields field) {
  field("connected_clients", server.clients.table.size());
  field("maxclients", server.clients.table.places());
  field("blocked_clients", blocked_clients(server.clients));
  field("pubsub_clients",
        std::ranges::count_if(server.clients.table, [](const auto& one) { return one.second->is_subscribed(); }));
  field("tracking_clients", server.notify.tracker.clients());
  field("watching_clients",
        std::ranges::count_if(server.clients.table, [](const auto& one) { return one.second->watched_keys > 0; }));
  std::set<std::pair<uint8_t, std::string_view>> awaited, awaited_by_groups;
  for (const auto& [id, client] : server.clients.table) {
    if (client->waiter == nullptr || !client->waiter->is_blocked()) continue;
    for (const std::string_view key : client->waiter->command().keys) {
      awaited.emplace(client->database, key);
      if (client->waiter->command().source == WaitSource::kConsumerGroup)
        awaited_by_groups.emplace(client->database, key);
    }
  }
  field("total_blocking_keys", awaited.size());
  field("total_blocking_keys_on_nokey", awaited_by_groups.size());
  const ClientPause& pause = server.clients.pause;
  field("paused_reason", pause.is_on() ? "client_pause" : "none");
  field("paused_actions", !pause.is_on() ? "none" : pause.holds_all() ? "all" : "write");
  field("paused_timeout_milliseconds", pause.is_on() ? pause.left() / 1ms : 0);
  field("cluster_connections", std::ranges::count_if(server.local.peers.connections.links(),
                                                     [](const auto& link) { return link->connected; }));
}

void put_memory(const Server& server, Fields field) {
  const uint64_t used = server.clients.memory.bytes();
  field("used_memory", used);
  field("used_memory_human", human(used));
  if (server.local.config.process_usage) {
    const ProcessUsage usage = server.local.config.process_usage();
    field("used_memory_rss", usage.resident_bytes);
    field("used_memory_rss_human", human(usage.resident_bytes));
    field("used_memory_peak", usage.peak_resident_bytes);
    field("used_memory_peak_human", human(usage.peak_resident_bytes));
    const uint64_t share = 10'000 * used / std::max<uint64_t>({usage.peak_resident_bytes, used, 1});
    field("used_memory_peak_perc", fmt::format("{}.{:02}%", share / 100, share % 100));
  }
  field("used_memory_overhead", used - std::min(used, server.local.storage.cache->heap().bytes()));
  field("used_memory_dataset", server.local.replicas.bytes_used());
  field("used_memory_lua", server.local.storage.resources.lua->cached_bytes());
  field("used_memory_vm_functions", server.local.storage.resources.lua->cached_bytes());
  field("used_memory_scripts", take_readings(server.clients).script_bytes);
  field("mem_replication_backlog", server.clients.memory.log_bytes());
  field("mem_clients_slaves", peer_queue_bytes(server.clients));
  field("mem_clients_normal", server.clients.memory.buffers.bytes());
  for (const auto& [consumer, bytes] : server.local.storage.account.statement())
    field(fmt::format("mem_account_{}", consumer), bytes);
  field("maxmemory", server.clients.memory.limit());
  field("maxmemory_human", human(server.clients.memory.limit()));
  field("maxmemory_policy", shard::name_of(server.local.map.map().eviction().policy));
  field("max_data", server.local.map.map().eviction().max_data);
  field("used_data", server.clients.data_bound.bytes());
  field("lazyfree_pending_objects", server.local.storage.cache->heap().has_garbage() ? 1 : 0);
  field("lazyfreed_objects",
        server.local.storage.cache->heap().discarded_values - server.clients.stats.discarded_values_at_reset);
  // Of the shard here that knows most.
  size_t scripts = 0;
  size_t libraries = 0;
  size_t functions = 0;
  for (const auto& [group, replica] : server.local.replicas.all()) {
    const kv::ScriptTable::Scripts& entries = replica->machine().scripts().all();
    const size_t own_libraries = kv::all_libraries(entries).size();
    const size_t own_functions = kv::all_functions(entries).size();
    scripts = std::max(scripts, entries.size() - own_libraries - own_functions);
    libraries = std::max(libraries, own_libraries);
    functions = std::max(functions, own_functions);
  }
  field("number_of_cached_scripts", scripts);
  field("number_of_libraries", libraries);
  field("number_of_functions", functions);
}

// In Redis's terms, the sorted files are the base of the append-only file, and a checkpoint is a rewrite.
void put_persistence(const Server& server, Fields field) {
  field("loading", server.local.ready ? 0 : 1);
  field("rdb_changes_since_last_save", 0);  // every acknowledged write is durable
  field("rdb_last_bgsave_status", "ok");
  field("rdb_bgsave_in_progress", server.monitoring.saves.is_running() ? 1 : 0);
  field("aof_enabled", 1);
  const replica::Activity& activity = server.local.storage.activity;
  field("aof_rewrite_in_progress", take_readings(server.clients).checkpointing > 0 ? 1 : 0);
  field("aof_rewrites", activity.checkpoints.count());
  field("aof_last_write_status", disk_health(server.clients).is_full ? "err" : "ok");
  field("aof_current_size", server.local.storage.files.counts().bytes + activity.wal_bytes());
  field("aof_base_size", server.local.storage.files.counts().bytes);
  field("aof_pending_bio_fsync", activity.syncs.pending() > 0s ? 1 : 0);
}

void put_storage(const Server& server, Fields field) {
  const kv::Cache& cache = *server.local.storage.cache;
  const storage::FileStore::Counts& files = server.local.storage.files.counts();
  const Readings readings = take_readings(server.clients);
  field("stored_keys", readings.keys);
  field("cached_keys", readings.cached_keys);
  field("cache_bytes", cache.bytes());
  field("cache_limit", server.clients.memory.limit() == 0 ? 0 : cache.limit);
  field("cache_unflushed_bytes", *cache.run_bytes());
  field("cache_index_bytes", cache.page_bytes());
  field("cache_lookups", cache.counts.lookups);
  field("cache_misses", cache.counts.misses);
  field("cache_loads", cache.counts.loaded_keys);
  field("cache_evictions", cache.counts.evicted_keys);
  field("cache_page_loads", cache.counts.loaded_pages);
  field("cache_page_evictions", cache.counts.evicted_pages);
  field("log_memory_bytes", server.clients.memory.log_bytes());
  field("sorted_files", files.files);
  field("sorted_bytes", files.bytes);
  field("sorted_runs_max", readings.max_runs);
  field("sorted_reads", files.reads);
  field("sorted_written_bytes", files.written_bytes);
  field("compaction_debt_bytes", readings.compaction_debt_bytes);
  const DiskHealth disk = disk_health(server.clients);
  if (disk.free_bytes) field("disk_free_bytes", *disk.free_bytes);
  field("disk_needed_bytes", server.clients.memory.disk.needed_bytes());
  field("disk_reserve_bytes", server.local.reserve.bytes());
  field("disk_full", disk.is_full ? 1 : 0);
  field("disk_slow", disk.slow_sync > 0s ? 1 : 0);
  const replica::SyncWatch& syncs = server.local.storage.activity.syncs;
  field("wal_syncs", syncs.durations().count());
  field("wal_slow_syncs", syncs.slow_syncs());
  field("wal_sync_pending_ms", syncs.pending() / 1ms);
  field("wal_sync_percentiles_usec", percentiles_us(syncs.durations()));
}

// Of all replicas on this node. Falls when a replica is removed or loads a snapshot.
kv::Expired all_expired(const Server& server) {
  kv::Expired expired;
  for (const auto& [group, replica] : server.local.replicas.all()) expired += replica->machine().expired();
  return expired;
}

void put_stats(const Server& server, Fields field) {
  const kv::Expired expired = all_expired(server);
  field("total_connections_received", server.clients.stats.connections);
  field("total_commands_processed", server.clients.stats.commands);
  field("instantaneous_ops_per_sec", server.clients.stats.command_rate.per_second(server.local.env.clock.now()));
  field("total_net_input_bytes", server.clients.stats.received.bytes);
  field("total_net_output_bytes", server.clients.stats.sent.bytes);
  field("total_reads_processed", server.clients.stats.received.transfers);
  field("total_writes_processed", server.clients.stats.sent.transfers);
  field("rejected_connections", server.clients.stats.rejected_connections);
  for (size_t reason = 0; const std::string_view name : {"auth", "cmd", "key", "channel", "db"})
    field(fmt::format("acl_access_denied_{}", name), server.clients.stats.denials[reason++]);
  field("evicted_clients", server.clients.memory.buffers.closed() - server.clients.stats.evicted_clients_at_reset);
  field("expired_keys", expired.keys - std::min(expired.keys, server.clients.stats.expired_keys_at_reset));
  field("expired_fields", expired.fields - std::min(expired.fields, server.clients.stats.expired_fields_at_reset));
  field("evicted_keys",
        expired.evicted_keys - std::min(expired.evicted_keys, server.clients.stats.evicted_keys_at_reset));
  field("keyspace_hits", server.local.storage.announcer.lookups.hits);
  field("keyspace_misses", server.local.storage.announcer.lookups.misses);
  field("pubsub_channels", server.notify.channels.subscriptions.of(Topic::kChannel).size());
  field("pubsub_patterns", server.notify.channels.subscriptions.of(Topic::kPattern).size());
  field("pubsubshard_channels", server.notify.channels.subscriptions.of(Topic::kShardChannel).size());
  field("tracking_total_keys", server.notify.tracker.keys());
  field("tracking_total_items", server.notify.tracker.items());
  field("tracking_total_prefixes", server.notify.tracker.prefixes());
  field("total_error_replies", server.clients.stats.error_replies);
  field("unknown_outcomes", server.clients.stats.unknown_outcomes);
}

size_t groups_led(const Server& server) {
  size_t led = 0;
  for (const auto& [group, replica] : server.local.replicas.all()) led += server.local.replicas.has_leader_of(group);
  return led;
}

void put_sentinel(const Server& server, Fields field) {
  const std::string master = master_summary(server);
  field("sentinel_masters", master.empty() ? 0 : 1);
  field("sentinel_tilt", 0);
  if (!master.empty()) field("master0", master);
}

void put_replication(const Server& server, Fields field) {
  const std::optional<Endpoint> master = master_in_info(server);
  field("role", master ? "slave" : "master");
  if (master) {
    field("master_host", master->host);
    field("master_port", master->port);
    field("master_link_status", "up");
    field("master_sync_in_progress", 0);
    field("slave_repl_offset", 0);
    field("slave_read_only", 0);
  }
  field("connected_slaves", 0);
  field("master_repl_offset", 0);
}

void put_consensus(const Server& server, Fields field) {
  field("cluster_id", fmt::format("{:016x}", server.local.identity.cluster.value));
  field("node_id", server.local.identity.node.value);
  field("incarnation", fmt::format("{:016x}", server.local.identity.incarnation.value));
  if (server.local.map.version() != 0) {
    field("map_version", server.local.map.version());
    field("shards", server.local.map.map().shards().size() - (server.local.map.map().cluster() ? 1 : 0));
    field("cluster_version", server.local.map.map().cluster_version());
  }
  if (server.local.config.monitored) {
    const auto not_ready_reason = server.monitoring.health.not_ready_reason();
    field("ready", not_ready_reason ? 0 : 1);
    if (not_ready_reason) field("not_ready_reason", *not_ready_reason);
  }
  field("supported_cluster_version", server.local.config.cluster_version);
  const replica::Replica* meta = server.local.replicas.find(shard::kMetaGroup);
  field("groups", server.local.replicas.all().size());
  field("groups_led", groups_led(server));
  field("committed_entries", server.local.storage.activity.committed_entries);
  field("elections_won", server.local.storage.activity.elections_won);
  field("leader_changes", server.local.storage.activity.leader_changes);
  field("sessions", meta ? meta->machine().sessions().size() : 0);
  for (const auto& [group, replica] : server.local.replicas.all()) {
    const raft::Raft& raft = replica->raft();
    field(fmt::format("group{}", group.value),
          fmt::format("role={},term={},leader={},suspect={},epoch={},commit={},applied={},last={},persisted={},"
                      "digest={:016x}",
                      raft::name_of(raft.status().role), raft.status().term.value, raft.status().leader.node().value,
                      raft.status().suspect ? 1 : 0, replica->machine().shard().epoch.value, raft.status().commit.value,
                      replica->machine().applied().value, raft.log().last().value, raft.log().persisted().value,
                      replica->machine().applied_digest()));
  }
}

void put_cpu(const Server& server, Fields field) {
  if (!server.local.config.process_usage) return;
  const ProcessUsage usage = server.local.config.process_usage();
  field("used_cpu_sys", millionths(usage.cpu.system / 1us));
  field("used_cpu_user", millionths(usage.cpu.user / 1us));
  field("used_cpu_sys_main_thread", millionths(usage.reactor_cpu.system / 1us));
  field("used_cpu_user_main_thread", millionths(usage.reactor_cpu.user / 1us));
  field("used_active_time_main_thread", millionths((usage.reactor_cpu.user + usage.reactor_cpu.system) / 1us));
}

void put_command_stats(const Server& server, Fields field) {
  for (const auto& [name, counts] : server.clients.stats.by_command.all())
    field(fmt::format("cmdstat_{}", name),
          fmt::format("calls={},usec={},usec_per_call={},rejected_calls={},failed_calls={}",
                      counts->durations.count() - counts->rejected + counts->in_scripts, counts->durations.sum_us(),
                      microseconds_text(counts->durations.mean()), counts->rejected, counts->failed));
}

void put_latency_stats(const Server& server, Fields field) {
  for (const auto& [name, counts] : server.clients.stats.by_command.all())
    field(fmt::format("latency_percentiles_usec_{}", name), percentiles_us(counts->durations));
}

void put_errors(const Server& server, Fields field) {
  for (const auto& [prefix, count] : server.clients.stats.errors)
    field("errorstat_" + prefix, fmt::format("count={}", count));
}

void put_cluster(const Server& server, Fields field) { field("cluster_enabled", server.local.clustered() ? 1 : 0); }

// Tools skip the databases that are not listed. So if the counts may lack keys, every database is listed.
void put_keyspace(std::span<const kv::DatabaseCounts> databases, bool is_complete, Fields field) {
  for (size_t database = 0; database < databases.size(); ++database)
    if (const kv::DatabaseCounts& counts = databases[database]; counts.keys > 0 || !is_complete)
      field(fmt::format("db{}", database), fmt::format("keys={},expires={},avg_ttl={},keys_with_volatile_items={}",
                                                       counts.keys, counts.expiring, counts.mean_ttl_ms, counts.timed));
}

struct Section {
  std::string_view name;  // as clients ask for it
  std::string_view title;
  void (*put)(const Server& server, Fields field);
  bool is_default = true;
};
constexpr Section kSections[] = {
    {"server", "Server", put_server<false>},
    {"clients", "Clients", put_clients},
    {"memory", "Memory", put_memory},
    {"persistence", "Persistence", put_persistence},
    {"storage", "Storage", put_storage},
    {"stats", "Stats", put_stats},
    {"replication", "Replication", put_replication},
    {"consensus", "Consensus", put_consensus},
    {"cpu", "CPU", put_cpu},
    {"commandstats", "Commandstats", put_command_stats, false},
    {"errorstats", "Errorstats", put_errors},
    {"latencystats", "Latencystats", put_latency_stats, false},
    {"cluster", "Cluster", put_cluster},
};
constexpr Section kSentinelSections[] = {
    {"server", "Server", put_server<true>},
    {"clients", "Clients", put_clients},
    {"sentinel", "Sentinel", put_sentinel},
};

bool names_section(kv::Args sections, std::string_view name) {
  return std::ranges::any_of(sections, [&](std::string_view word) { return equals_ignoring_case(word, name); });
}

bool is_asked_for(kv::Args sections, std::string_view name, bool is_default) {
  if (names_section(sections, name) || names_section(sections, "all") || names_section(sections, "everything"))
    return true;
  return is_default && (sections.empty() || names_section(sections, "") || names_section(sections, "default"));
}

Fields begin_section(std::string& out, std::string_view title) {
  if (!out.empty()) out += "\r\n";
  out += fmt::format("# {}\r\n", title);
  return Fields(out);
}

std::string text_of_sections(const Server& server, std::span<const Section> known, kv::Args sections) {
  std::string out;
  for (const Section& one : known)
    if (is_asked_for(sections, one.name, one.is_default)) one.put(server, begin_section(out, one.title));
  return out;
}

}  // namespace

void reset_stats(Server& server) {
  server.clients.stats = {.expired_keys_at_reset = all_expired(server).keys,
                          .expired_fields_at_reset = all_expired(server).fields,
                          .evicted_keys_at_reset = all_expired(server).evicted_keys,
                          .evicted_clients_at_reset = server.clients.memory.buffers.closed(),
                          .discarded_values_at_reset = server.local.storage.cache->heap().discarded_values};
  server.local.storage.announcer.lookups.hits = server.local.storage.announcer.lookups.misses = 0;
  server.local.storage.announcer.limits.clear();
}

std::string info_text(const Server& server, kv::Args sections) { return text_of_sections(server, kSections, sections); }

Result<std::string> info_with_keyspace(Server& server, kv::Args sections) {
  if (!is_asked_for(sections, "keyspace", true)) return info_text(server, sections);
  // Health checks and clients that connect ask for everything, and need their answer also without a quorum.
  const bool is_named = names_section(sections, "keyspace");
  const Config& config = server.local.config;
  const auto counts = read_keyspace_counts(server, is_named ? config.request_timeout : config.election_timeout / 2);
  if (!counts && is_named) return std::unexpected(counts.error());
  std::string out = info_text(server, sections);
  const KeyspaceCounts shown = counts ? *counts : local_keyspace_counts(server);
  put_keyspace(std::span(shown).first(counts ? shown.size() : server.local.databases()), counts.has_value(),
               begin_section(out, "Keyspace"));
  return out;
}

std::string sentinel_info_text(const Server& server, kv::Args sections) {
  return text_of_sections(server, kSentinelSections, sections);
}

}  // namespace mneme::node
