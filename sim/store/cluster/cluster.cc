#include "sim/store/cluster/cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/store/plan/founders.h"

namespace mneme::sim {

namespace {
// How long a node may take to shut down, in election timeouts. A node waits for others for up to two.
constexpr int64_t kEndingTimeouts = 5;
constexpr size_t kPlacesForClients = 40;  // with idle clients; more than all other clients need

// Gives a founder its --id and --cluster.
void name_founders(node::Config& config, const KvNodes& nodes, uint32_t n) {
  config.id = NodeId(n);
  config.founders.clear();
  if (nodes.founders() == 1) return;
  for (uint32_t m = 1; m <= nodes.founders(); ++m) config.cluster.push_back({NodeId(m), nodes.address(m)});
}
}  // namespace

void KvCluster::make_machines(fiber::Scope& scope) {
  scope_ = &scope;
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    MachineOptions machine = server_options(options_, world_.fate(), n);
    machine.has_workers = options_[KvOption::workers] != 0;
    machine.tick_ns = std::max<int64_t>(options_[KvOption::tick] * 1000, 1);
    if (options_[KvOption::idle_clients] > 0)
      machine.max_descriptors =
          limits::kOwnDescriptors + nodes_.size() * limits::kDescriptorsPerNode + kPlacesForClients;
    servers_[n - 1].config.max_descriptors = machine.max_descriptors;
    if (external_node) machine.max_descriptors = 0;
    world_.add_machine(fmt::format("n{}", n), machine).disk().failures.short_reads_ppm =
        static_cast<uint32_t>(options_[WorldOption::short_reads]);
    make_config(n);
  }
}

void KvCluster::make_config(uint32_t n) {
  const uint32_t founders = nodes_.founders();
  node::Config& config = servers_[n - 1].config;
  config.listen = nodes_.address(n);
  if (n <= founders || options_[KvOption::old_entries] != 0)
    servers_[n - 1].installed_version = rules_of_founders(options_).version;
  config.id = NodeId();
  if (n <= founders && options_[KvOption::discovery] != 0 && founders > 1 && !external_node) {
    config.advertise = config.listen;
    for (uint32_t m = 1; m <= founders; ++m) config.founders.push_back(nodes_.address(m));
  } else if (n <= founders) {
    name_founders(config, nodes_, n);
  }
  config.election_timeout = std::chrono::milliseconds(options_[KvOption::election_timeout]);
  config.heartbeat_interval = std::chrono::milliseconds(options_[KvOption::heartbeat]);
  config.request_timeout = std::chrono::milliseconds(options_[KvOption::request_timeout]);
  if (options_[KvOption::leases] != 0) {
    config.lease = config.election_timeout * options_[KvOption::lease] / 100;
    config.drift_ppm = static_cast<uint32_t>(options_[KvOption::max_drift]);
  }
  config.segment_bytes = static_cast<size_t>(options_[KvOption::segment]) * limits::kKiB;
  config.checkpoint_log_bytes = static_cast<size_t>(options_[KvOption::checkpoint]) * limits::kKiB;
  config.keep_entries = static_cast<uint64_t>(options_[KvOption::keep_entries]);
  config.max_append_bytes = static_cast<size_t>(options_[KvOption::max_append]);
  config.max_inflight_appends = static_cast<size_t>(options_[KvOption::max_inflight]);
  config.snapshot_chunk_bytes = static_cast<size_t>(options_[KvOption::snapshot_chunk]);
  config.snapshot_bytes_per_second = config.snapshot_chunk_bytes * 2000;  // a pause after every few chunks
  config.max_uncommitted_bytes = static_cast<size_t>(options_[KvOption::uncommitted]);
  config.usage = &servers_[n - 1].usage;
  config.loss = &servers_[n - 1].loss;
  config.server = &servers_[n - 1].service;
  config.max_memory_bytes = static_cast<size_t>(options_[KvOption::memory]) * limits::kKiB;
  if (config.max_memory_bytes != 0) {
    // Memory that a process uses beyond its data, in percent. The share differs, so nodes are full at different times.
    const uint64_t overhead = world_.fate().between(0, 50, Choice::kMachine, n, 0, 2);
    config.process_memory = [overhead](size_t data, size_t) { return data + data * overhead / 100; };
  }
  // Real nodes always judge their readiness. Its reads wake groups, which would hide a lost wake-up in all runs.
  config.monitored = world_.fate().between(0, 1, Choice::kMachine, 0, 0, 7) == 1 ||
                     options_["differing_replicas"] > 0;  // only monitored nodes compare their digests
  if (world_.fate().between(0, 1, Choice::kMachine, 0, 0, 91) == 1) config.appear = "cluster";
  config.observer = &replicas_;
  config.secrets = {"the secret of the cluster"};
  config.shards = static_cast<uint32_t>(options_[KvOption::shards]);
  config.replication_factor = static_cast<uint32_t>(options_[KvOption::copies]);
  if (options_[KvOption::together] != 0) config.together = shard::SlotRules::parse(kPlacementRules).value();
  if (options_[KvOption::events] != 0 && options_[KvOption::applications] != 0) config.notify_keyspace_events = "$E";
  config.balance = options_[KvOption::balance] != 0;
  config.split_bytes = static_cast<uint64_t>(options_[KvOption::split_above]) * limits::kKiB;
  config.split_writes_per_second = static_cast<uint64_t>(options_[KvOption::split_writes]);
  if (options_[KvOption::racks] > 0) config.rack = fmt::format("r{}", n % options_[KvOption::racks]);
  config.lost_after = std::chrono::milliseconds(options_[KvOption::lost_after]);
  config.link_all_up_to = static_cast<size_t>(options_[KvOption::link_all_up_to]);
}

void KvCluster::join(uint32_t n) {
  if (!nodes_.is_off(n) || nodes_.others(n).empty()) return;
  nodes_.join(n);
  servers_[n - 1].config.join = nodes_.others(n);
  boot(n);
}

void KvCluster::replace(uint32_t n, WorldTime down, bool same_address) {
  if (nodes_.is_off(n) || nodes_.others(n).empty()) return;
  crash(n, CrashKind::kPowerLoss);
  nodes_.replace(n, same_address);
  damage_.replace_disk(n);
  install_release(n);
  Server& server = servers_[n - 1];
  server.lost = server.retired = false;
  server.config.id = NodeId();
  server.config.cluster.clear();
  server.config.listen = nodes_.address(n);
  // A founder without an id keeps its flags. If all founders could lose their disks, they would found another cluster.
  if (!same_address || may_damage_any_disk(options_)) {
    server.config.founders.clear();
    server.config.advertise = {};
  }
  server.config.join = nodes_.others(n);
  boot_later(n, down);
}

void KvCluster::change_address(uint32_t n) {
  nodes_.change_port(n);
  world_.trace().record(n, "fault", "restarts with the address " + env::to_string(nodes_.address(n)));
  restart(n);
  servers_[n - 1].config.listen = servers_[n - 1].config.advertise = nodes_.address(n);
}

void KvCluster::retire(uint32_t n) {
  servers_[n - 1].last_end = "it was removed from the cluster";
  servers_[n - 1].retired = true;
  crash_for(n, CrashKind::kKill, draw_pause(n, 1, 5000, 2));
}

bool KvCluster::is_removed(uint32_t n) const {
  const shard::Node* node = replicas_.shape().map().node(nodes_.id(n));
  return node && node->state == shard::NodeState::kRemoved;
}

bool KvCluster::is_serving(uint32_t n) const {
  return world_.machine(n).running() && nodes_.id(n) && !is_removed(n) && !damage_.is_wiped(n);
}

std::vector<uint32_t> KvCluster::serving() const {
  std::vector<uint32_t> machines;
  for (uint32_t n = 1; n <= nodes_.size(); ++n)
    if (is_serving(n)) machines.push_back(n);
  return machines;
}

bool KvCluster::leads(uint32_t n) const {
  return std::ranges::any_of(replicas_.groups(),
                             [&](GroupId group) { return group != shard::kMetaGroup && nodes_.leader_of(group) == n; });
}

void KvCluster::boot(uint32_t n) {
  Server& server = servers_[n - 1];
  Machine& machine = world_.machine(n);
  if (stopping_ || nodes_.is_off(n) || server.lost || server.held || machine.running()) return;
  replicas_.stopped(nodes_.id(n));
  // As an operator would: the nodes of the first list may be gone.
  if (n > nodes_.founders() || nodes_.is_replaced(n)) server.config.join = nodes_.others(n);
  for (const env::Address& founder : server.config.founders) std::erase(server.config.join, founder);
  // A wipe tests that the old id is refused. Without an id the node would join anew, as after replace().
  if (damage_.is_wiped(n) && !nodes_.is_replaced(n) && !server.config.founders.empty())
    name_founders(server.config, nodes_, n);
  server.config.cluster_version = server.installed_version;
  const bool has_old_entries = options_[KvOption::old_entries] != 0 && server.installed_version < kClusterVersion;
  server.config.entry_version = has_old_entries ? kVersionOfFlatValues : 0;
  server.asked = false;
  server.loss = {};
  server.disk_errors = machine.disk().errors();
  machine.boot(
      *scope_,
      [this, n, &server, &machine](Env& own) {
        GuardedDisk disk(own, external_node ? nullptr : disk_traps_.guard_of_new_process(machine.actor()));
        const Tuning tuning = varied_for_node(tuning_, n);
        Env env = disk.env(tuning);
        node::Ending ending(env.scheduler);
        struct Known {
          node::Ending*& place;
          ~Known() { place = nullptr; }
        } known{server.ending = &ending};
        if (external_node) return external_node(env, machine, server.config, ending);
        return node::run_node(env, server.config, {}, &ending);
      },
      [this, n](Result<void> result) { ended(n, std::move(result)); });
}

WorldTime KvCluster::draw_pause(uint32_t n, uint64_t least_ms, uint64_t max_ms, uint64_t what) const {
  const uint64_t when = TimedCount::window(world_.now(), TimedCount::kRarely);
  return static_cast<WorldTime>(world_.fate().between(least_ms, max_ms, Choice::kMachine, n, when, what)) *
         kMillisecond;
}

void KvCluster::crash(uint32_t n, CrashKind kind) {
  if (kind == CrashKind::kPowerLoss && damage_.has_hidden_loss(n)) {
    if (damage_.may_roll_back(n))
      damage_.roll_back(n);
    else
      kind = CrashKind::kKill;
  }
  world_.machine(n).crash(kind);
  replicas_.stopped(nodes_.id(n));
}

void KvCluster::crash_for(uint32_t n, CrashKind kind, WorldTime down) {
  crash(n, kind);
  boot_later(n, down);
}

void KvCluster::crash_client_for(uint32_t client, WorldTime down) {
  world_.machine(nodes_.size() + client).crash(CrashKind::kPowerLoss);
  world_.later(*scope_, down, [this, client] { start_client(client); });
}

void KvCluster::stop_for(uint32_t n, WorldTime down) {
  Server& server = servers_[n - 1];
  Machine& machine = world_.machine(n);
  if (!machine.running() || !server.ending) return crash_for(n, CrashKind::kKill, down);
  server.down = down;
  server.asked = true;
  server.ending->ask();
  const WorldTime timeout = kEndingTimeouts * options_[KvOption::election_timeout] * kMillisecond;
  world_.later(*scope_, timeout, [this, n, &machine, boots = machine.boots(), down] {
    if (machine.running() && machine.boots() == boots) crash_for(n, CrashKind::kKill, down);
  });
}

void KvCluster::wipe(uint32_t n, WorldTime down) {
  crash(n, CrashKind::kPowerLoss);
  damage_.wipe(n);
  boot_later(n, down);
}

void KvCluster::put_back_copy(uint32_t n, WorldTime down) {
  damage_.roll_back(n);
  crash(n, CrashKind::kPowerLoss);
  world_.trace().record(n, "fault", "restored the old copy of the disk: " + world_.machine(n).disk().restore_copy());
  boot_later(n, down);
}

void KvCluster::hold_down(uint32_t n) {
  servers_[n - 1].held = true;
  crash(n, CrashKind::kPowerLoss);
}

void KvCluster::let_go(uint32_t n) {
  servers_[n - 1].held = false;
  boot(n);
}

void KvCluster::ended(uint32_t n, Result<void> result) {
  Server& server = servers_[n - 1];
  Machine& machine = world_.machine(n);
  replicas_.stopped(nodes_.id(n));
  if (result && server.asked) return boot_later(n, server.down);
  if (machine.refused_files() > 0)
    return found({"descriptors", fmt::format("n{} had no descriptor left for a file, and ended: {}", n,
                                             result ? "" : result.error().message)});
  const ErrorCode code = result ? ErrorCode::kInvalid : result.error().code;
  server.last_end = result ? "it ended without an error" : result.error().message;
  const std::optional<node::Loss> loss = external_node ? std::nullopt : std::optional(server.loss);
  const auto excuse = code == ErrorCode::kCorrupt ? damage_.excuse_for_end(n, loss) : std::nullopt;
  if (excuse) world_.trace().note(*excuse);
  const bool has_disk_error =
      (code == ErrorCode::kIo || code == ErrorCode::kNoSpace) && machine.disk().errors() > server.disk_errors;
  if (has_disk_error || (!result && disk_traps_.explains(n, result.error()))) {
    boot_later(n, draw_pause(n, 50, 2000, 1));
  } else if (excuse || (code == ErrorCode::kRefused && (damage_.is_wiped(n) || is_removed(n)))) {
    server.lost = true;
  } else {
    found({"node ended", fmt::format("n{}: {}", n, server.last_end)});
  }
}

std::string KvCluster::state(uint32_t n) const {
  const Server& server = servers_[n - 1];
  if (server.lost) return "lost: " + server.last_end;
  if (world_.machine(n).running()) return "runs";
  if (server.held) return "kept down";
  return server.last_end.empty() ? "down" : "down: " + server.last_end;
}

}  // namespace mneme::sim
