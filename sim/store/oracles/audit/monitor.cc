#include "sim/store/oracles/audit/monitor.h"

#include "core/service/admin/observe/info.h"
#include "core/service/admin/observe/metrics.h"
#include "core/service/admin/status.h"
#include "sim/store/oracles/audit/audit.h"
#include "sim/store/oracles/parts.h"

namespace mneme::sim {

namespace {

// Fields of INFO, each with the series that has the same value.
constexpr std::pair<std::string_view, std::string_view> kFieldsWithSeries[] = {
    {"connected_clients", "mneme_clients"},
    {"maxclients", "mneme_clients_limit"},
    {"blocked_clients", "mneme_blocked_clients"},
    {"used_memory", "mneme_memory_used_bytes"},
    {"mem_replication_backlog", R"(mneme_memory_bytes{part="log"})"},
    {"mem_clients_normal", R"(mneme_memory_bytes{part="requests"})"},
    {"mem_clients_slaves", R"(mneme_memory_bytes{part="peers"})"},
    {"aof_rewrites", "mneme_checkpoint_duration_seconds_count"},
    {"cache_unflushed_bytes", R"(mneme_memory_bytes{part="unflushed"})"},
    {"cache_index_bytes", R"(mneme_memory_bytes{part="index"})"},
    {"cache_lookups", "mneme_cache_lookups_total"},
    {"cache_misses", "mneme_cache_misses_total"},
    {"cache_evictions", "mneme_cache_evictions_total"},
    {"sorted_files", "mneme_sorted_files"},
    {"sorted_bytes", R"(mneme_disk_used_bytes{part="sorted"})"},
    {"sorted_runs_max", "mneme_sorted_runs_max"},
    {"sorted_reads", "mneme_sorted_reads_total"},
    {"compaction_debt_bytes", "mneme_compaction_debt_bytes"},
    {"disk_needed_bytes", "mneme_disk_needed_bytes"},
    {"disk_full", "mneme_disk_full"},
    {"disk_slow", "mneme_disk_slow"},
    {"wal_syncs", "mneme_wal_sync_duration_seconds_count"},
    {"wal_slow_syncs", "mneme_wal_slow_syncs_total"},
    {"total_connections_received", "mneme_connections_total"},
    {"total_net_input_bytes", "mneme_network_received_bytes_total"},
    {"total_net_output_bytes", "mneme_network_sent_bytes_total"},
    {"rejected_connections", "mneme_rejected_connections_total"},
    {"keyspace_hits", "mneme_keyspace_hits_total"},
    {"keyspace_misses", "mneme_keyspace_misses_total"},
    {"unknown_outcomes", "mneme_unknown_outcomes_total"},
    {"groups", "mneme_replicas"},
    {"committed_entries", "mneme_raft_committed_entries_total"},
    {"elections_won", "mneme_raft_elections_won_total"},
    {"leader_changes", "mneme_raft_leader_changes_total"}};

// Reads the number at the beginning of the text.
uint64_t metric_value(std::string_view text, bool as_millionths) {
  const size_t end = std::min(text.find_first_not_of("0123456789."), text.size());
  uint64_t value = 0;
  for (const char c : text.substr(0, end))
    if (c != '.') value = 10 * value + (c - '0');
  for (size_t decimals = end - std::min(text.find('.'), end - 1) - 1; as_millionths && decimals < 6; ++decimals)
    value *= 10;
  return value;
}

// Takes the lines of histograms in their order: the buckets, the sum, the count.
class HistogramCheck {
 public:
  bool accepts(std::string_view series, uint64_t value) {
    if (series.contains("_count")) return std::exchange(*this, {}).count_ == value;
    // The node's own buckets have other bounds, so a duration may be counted in a neighbouring one.
    if (series.contains("_sum")) return value >= least_us_ / 2 && (is_unbounded_ || value <= 2 * max_us_);
    if (value < count_) return false;
    const uint64_t added = value - std::exchange(count_, value);
    least_us_ += added * bound_us_;
    if (series.contains("+Inf"))
      is_unbounded_ = added > 0;
    else
      bound_us_ = metric_value(series.substr(series.rfind("=\"") + 2), true);
    max_us_ += added * bound_us_;
    return true;
  }

 private:
  uint64_t count_ = 0;
  uint64_t bound_us_ = 0;
  uint64_t least_us_ = 0;
  uint64_t max_us_ = 0;
  bool is_unbounded_ = false;
};

Result<void> compare_series(const MetricSeries& shown, const MetricSeries& truth) {
  for (const auto& [name, value] : truth)
    if (const auto found = shown.find(name); found == shown.end() || found->second != value)
      return corrupt("the metric {} is {} instead of {}", name,
                     found == shown.end() ? "missing" : std::to_string(found->second), value);
  return {};
}

MetricSeries series_of_replicas(const node::Server& server) {
  MetricSeries truth;
  auto at_least = [&](const std::string& name, uint64_t value) { truth[name] = std::max(truth[name], value); };
  for (const auto& [group, replica] : server.local.replicas.all()) {
    const raft::Status& status = replica->raft().status();
    auto lag = [&](LogIndex index) { return status.commit.value - std::min(status.commit, index).value; };
    const bool leads = status.role == raft::Role::kLeader;
    ++truth["mneme_replicas"];
    truth["mneme_replicas_leading"] += leads;
    truth["mneme_replicas_leaderless"] += !status.leader;
    truth["mneme_replicas_suspect"] += status.suspect;
    const bool serves_keys = group != shard::kMetaGroup && replica->machine().seal() == 0;
    truth["mneme_keys"] += leads && serves_keys ? replica->machine().table().totals().keys : 0;
    truth[R"(mneme_memory_bytes{part="sessions"})"] += replica->machine().sessions().bytes_used();
    at_least("mneme_sorted_runs_max", replica->machine().table().files()->runs.size());
    at_least("mneme_raft_apply_lag_entries", lag(replica->machine().applied()));
    for (const ReplicaId member : replica->raft().memberships().now().members())
      if (leads && member != status.id)
        at_least(fmt::format(R"(mneme_raft_follower_lag_entries{{peer="{}"}})", member.node()),
                 lag(replica->raft().match_index(member)));
  }
  return truth;
}

MetricSeries series_of_map(const node::Server& server) {
  MetricSeries truth;
  const shard::Map& map = server.local.map.map();
  for (const auto& [group, shard] : map.shards()) {
    const replica::Replica* here = server.local.replicas.find(group);
    const auto voters = std::ranges::count_if(shard.configuration(), [&](const shard::Member& member) {
      if (here && here->followers().is_behind(ReplicaId(member.replica.node, member.replica.generation))) return false;
      return member.role != shard::Role::kLearner && server.local.peers.liveness.seems_alive(member.replica.node);
    });
    truth["mneme_shards"] += group != shard::kMetaGroup;
    truth["mneme_shards_underreplicated"] += std::cmp_less(voters, map.wanted_replicas());
    truth["mneme_shard_operations_pending"] += shard.pending() != nullptr;
  }
  for (const auto& [id, node] : map.nodes()) {
    const bool is_member = node.state != shard::NodeState::kRemoved;
    truth["mneme_nodes"] += is_member;
    truth["mneme_nodes_silent"] += is_member && !server.local.peers.liveness.seems_alive(id);
  }
  return truth;
}

Result<void> compare_info(const node::Server& server, MetricSeries& series) {
  const std::string info = node::info_text(server, {});
  std::vector<std::pair<std::string_view, uint64_t>> fields{
      {"loading", !server.local.ready},
      {"aof_current_size",
       series[R"(mneme_disk_used_bytes{part="wal"})"] + series[R"(mneme_disk_used_bytes{part="sorted"})"]},
      {"uptime_in_seconds", (server.local.env.clock.now() - server.monitoring.started) / 1s}};
  if (server.local.config.monitored) fields.emplace_back("ready", !server.monitoring.health.not_ready_reason());
  for (const auto& [field, name] : kFieldsWithSeries) fields.emplace_back(field, series[std::string(name)]);
  for (const auto& [field, value] : fields)
    if (!info.contains(fmt::format("{}:{}\r\n", field, value)))
      return corrupt("the field {} of INFO is not {}", field, value);
  return {};
}

std::string progress_in_status(const replica::Replica& leader, ReplicaId id) {
  std::string pattern = fmt::format(R"(,"match":{})", leader.raft().match_index(id).value);
  if (leader.followers().is_behind(id)) pattern += R"(,"is_behind":true)";
  if (const replica::Repair* repair = leader.followers().repair_of(id))
    pattern += fmt::format(R"(,"transfer":{{"sent_bytes":{},"remaining_bytes":{},...,"is_stalled":{}}})",
                           repair->sent_bytes(), repair->remaining_bytes(), leader.followers().is_stalled(id));
  return pattern;
}

std::string members_in_status(const replica::Replica& replica) {
  const raft::Raft& raft = replica.raft();
  const raft::Configuration& configuration = raft.memberships().now();
  const shard::Configuration roles = in_the_map(configuration);
  std::string pattern;
  for (const ReplicaId id : configuration.members()) {
    const shard::Role role = member_on(roles, id.node())->role;
    const bool leads = raft.status().role == raft::Role::kLeader;
    pattern += fmt::format(R"({}{{"node":{},...,"role":"{}"{}}})", pattern.empty() ? "" : ",", id.node(), name_of(role),
                           leads ? progress_in_status(replica, id) : "");
  }
  return pattern;
}

Result<void> compare_status(const node::Server& server, MetricSeries& series) {
  std::string pattern =
      fmt::format(R"({{"node":{},...,"ready":{},...)", server.local.identity.node, server.local.ready);
  if (server.local.ready) {
    pattern += fmt::format(R"("disk_full":{},"disk_slow":{},..."full":{},...)", series["mneme_disk_full"] != 0,
                           series["mneme_disk_slow"] != 0, series["mneme_memory_full"] != 0);
    for (const auto& [group, replica] : server.local.replicas.all()) {
      const raft::View view = raft::view_of(replica->raft());
      pattern += fmt::format(
          R"({{"group":{},..."term":{},"leader":{},"suspect":{},..."log_last":{},"persisted":{},"commit":{},..."members":[{}]}}...)",
          group, view.term, view.leader.node(), view.suspect, view.last, view.persisted, view.commit,
          members_in_status(*replica));
    }
  } else {
    for (const node::Member& founder : server.local.config.cluster)
      pattern += fmt::format(R"({{"node":{},"address":"{}","heard":{}...)", founder.id, env::to_string(founder.address),
                             founder.id == server.local.identity.node ? "true" : "");
  }
  const std::string status = node::status_json(server);
  if (reply_matches(pattern + "]}", status)) return {};
  return corrupt("MNEME.STATUS is {} instead of {}", status, pattern);
}

// A bit for each state of the node that is usually over before the next scrape.
uint32_t brief_states_of(const node::Server& server) {
  enum : uint8_t { kJointMap = 1, kJointReplica = 2, kJoiningNode = 4 };
  uint32_t states = 0;
  for (const auto& [group, shard] : server.local.map.map().shards())
    for (const shard::Member& member : shard.configuration())
      if (member.role == shard::Role::kIncoming || member.role == shard::Role::kOutgoing) states |= kJointMap;
  for (const auto& [group, replica] : server.local.replicas.all())
    if (replica->raft().memberships().now().joint()) states |= kJointReplica;
  for (const auto& [id, node] : server.local.map.map().nodes())
    if (node.state == shard::NodeState::kJoining) states |= kJoiningNode;
  return states;
}

}  // namespace

Result<MetricSeries> parse_metrics(std::string_view text, const MetricSeries& before) {
  constexpr std::string_view kType = "# TYPE ";
  MetricSeries all;
  HistogramCheck histogram;
  std::string_view family, type;
  while (text.contains('\n')) {
    const std::string_view line = take_until(text, "\n");
    const std::string_view series = line.substr(0, line.rfind(' '));
    const std::string_view last_word = line.substr(line.rfind(' ') + 1);
    auto wrong = [&](std::string_view why) { return corrupt("the metric {} {}", line, why); };
    if (series.starts_with(kType)) {
      family = series.substr(kType.size());
      type = last_word;
    }
    if (line.starts_with('#')) continue;
    if (!series.starts_with(family) || last_word.empty() || !is_digit(last_word[0])) return wrong("is malformed");
    const uint64_t value = metric_value(last_word, last_word.contains('.'));
    if (type == "histogram" && !histogram.accepts(series.substr(family.size()), value))
      return wrong("contradicts the buckets of its histogram");
    if (series.substr(family.size()).starts_with("_bucket")) continue;
    if (const auto old = before.find(series); type != "gauge" && old != before.end() && value < old->second)
      return wrong(fmt::format("has fallen from {}", old->second));
    if (!all.emplace(series, value).second) return wrong("occurs twice");
  }
  return all;
}

Result<MetricSeries> check_shown_state(const node::Server& server, const MetricSeries& before) {
  MetricSeries series = TRY(parse_metrics(node::metrics_text(server), before));
  TRY(compare_series(series, series_of_replicas(server)));
  if (server.local.map.version() != 0) TRY(compare_series(series, series_of_map(server)));
  TRY(compare_info(server, series));
  TRY(compare_status(server, series));
  if (server.local.shards() != nullptr) TRY(check_slot_views(server.local.topology(!server.local.config.led_keyspace)));
  return series;
}

class KvMonitor final : public RunPart {
 public:
  using RunPart::RunPart;

  // Scrapes one node, first while it starts. Also scrapes it in each brief state that it has not been seen in yet.
  void during_faults() override {
    constexpr int kLooksPerScrape = 37;  // more than three election timeouts
    const uint32_t n = pick(nodes_.size(), 43);
    world_.sleep_for(kMillisecond << (pick(12, 44) - 1));
    for (uint32_t nth = 0, seen = 0; cluster_.config(n).monitored; ++nth) {
      const uint32_t before = std::exchange(seen, seen | (node_on(n) ? brief_states_of(*node_on(n)) : 0));
      const Result<void> right = nth % kLooksPerScrape == 0 || seen != before ? scrape(n) : Result<void>();
      if (!right && cluster_.white_box) return report("monitoring", "at n{}, {}", n, right.error().message);
      world_.sleep_for(100 * kMillisecond);
    }
  }

  // Succeeds if the node does not run. Nobody may send CONFIG RESETSTAT between two calls. Does not suspend.
  Result<void> scrape(uint32_t machine) {
    const node::Server* server = node_on(machine);
    if (server == nullptr) return {};
    Scrape& before = last_;
    Scrape now{.boots = world_.machine(machine).boots(), .at = server->local.env.clock.now()};
    if (before.boots != now.boots) before = now;
    now.series = TRY(check_shown_state(*server, before.series));
    TRY(check_readiness(*server, before, now));
    before = std::move(now);
    return {};
  }

  // Fails with kUnavailable, because the cluster may not be at rest yet. Suspends.
  Result<void> check_at_rest(Env& env) {
    const uint32_t machine = cluster_.serving().at(pick(cluster_.serving().size(), 41) - 1);
    node::Server* server = cluster_.service(machine);
    if (server == nullptr) return {};
    TRY(scrape(machine));
    MetricSeries& series = last_.series;
    MetricSeries truth{{"mneme_clients", 0},
                       {"mneme_replicas_leaderless", 0},
                       {"mneme_raft_apply_lag_entries", 0},
                       {"mneme_wal_sync_pending_seconds", 0},
                       {R"(mneme_memory_bytes{part="replies"})", 0}};
    if (!damage_.is_damaged(machine)) {
      const DiskState::Contents sorted =
          world_.machine(machine).disk().contents(std::string(storage::kSortedDirectory));
      truth["mneme_sorted_files"] = sorted.files;
      truth[R"(mneme_disk_used_bytes{part="sorted"})"] = sorted.bytes;
    }
    if (const auto same = compare_series(series, truth); !same)
      return fail(ErrorCode::kUnavailable, same.error().message);
    if (series["mneme_raft_elections_won_total"] < series["mneme_replicas_leading"] ||
        series["mneme_raft_leader_changes_total"] < series["mneme_replicas"])
      return fail(ErrorCode::kUnavailable, "the metrics count fewer elections or leaders than the replicas have");
    if (!server->local.config.monitored) return {};
    // Only an operator may be able to replace a lost node.
    if (const auto not_ready_reason = server->monitoring.health.not_ready_reason();
        not_ready_reason && !not_ready_reason->contains(" is lost"))
      return fail(ErrorCode::kUnavailable, "the node is not ready in a cluster at rest: " + *not_ready_reason);
    return check_census(env, *server);
  }

 private:
  struct Scrape {
    uint64_t boots = 0;
    Instant at;  // The time on the node's clock.
    MetricSeries series;
    std::map<GroupId, std::weak_ptr<const replica::Replica>> voters;
  };

  // A node needs a moment to notice a new voter, so only those of an earlier scrape count.
  static Result<void> check_readiness(const node::Server& server, const Scrape& before, Scrape& now) {
    const bool is_ready = !server.monitoring.health.not_ready_reason();
    if (is_ready && !server.local.ready) return corrupt("the node is ready before its replicas are open");
    const bool has_noticed = now.at - before.at > node::Health::kGraceTimeouts * server.local.config.election_timeout;
    for (const auto& [group, replica] : server.local.replicas.all()) {
      const shard::Shard* shard = server.local.map.map().shard(group);
      const shard::Member* own = shard ? member_on(shard->configuration(), server.local.identity.node) : nullptr;
      if (own == nullptr || own->role == shard::Role::kLearner) continue;
      now.voters[group] = replica;
      const auto old = before.voters.find(group);
      if (!is_ready || !has_noticed || old == before.voters.end() || old->second.lock() != replica) continue;
      if (replica->raft().status().suspect ||
          !has_majority(*shard, [&](NodeId id) { return server.local.peers.liveness.is_heard(id); }))
        return corrupt("the node is ready, but in group {} it is suspect or hears no majority", group);
    }
    return {};
  }

  Result<void> check_census(Env& env, node::Server& server) const {
    const bool asks_all = cluster_.is_fully_connected() && server.local.map.map().cluster_version() == kClusterVersion;
    const size_t expected = asks_all ? cluster_.serving().size() : 1;
    const auto promise = server.monitoring.census.request();
    if (server.monitoring.census.request() != promise) return corrupt("two requests do not share one census");
    const auto findings =
        TRY(with_timeout(env, 10s, [&]() -> Result<node::Census::Findings> { return promise->wait(); }));
    const auto complete = std::ranges::count_if(findings.reports, [](const std::string& report) {
      return reply_matches(R"({"node":...,"status":{"node":...]},"vitals":{...,"clients":0,...,"obstacle":...}})",
                           report);
    });
    if (std::cmp_greater_equal(complete, expected) && !findings.map.empty()) return {};
    return not_yet("the census describes {} of {} nodes", complete, expected);
  }

  Scrape last_;
};

PartPtr make_monitor(KvCluster& cluster) { return std::make_unique<KvMonitor>(cluster); }

Result<void> audit_monitoring(KvPlayer& player) {
  return player.repeat([&] { return KvMonitor(player.cluster()).check_at_rest(player.env()); });
}

}  // namespace mneme::sim
