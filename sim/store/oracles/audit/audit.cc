// Examines the cluster of a kv run after its faults have ended.
//
// The option `audit` says how far; each step includes those before it:
//   reads    A majority, and then the whole cluster, answers reads of a few keys.
//   service  The cluster comes to rest without clients (rest.cc), serves a lone client (oracles/service.h), and
//            comes to rest again. Finally every written key is read, and each workload audits its data.
//   restart  Before those reads all machines lose power, so that what is on their disks is judged, too.
//
// Two options add to `service`:
//   audit_operations  The cluster carries out each kind of operation (operation_audit.cc), first with all nodes and
//                     then without one. That node then changes its address.
//   audit_views       All nodes describe the cluster correctly (views.cc, monitor.cc). The client library writes with a
//                     session. A key that nobody reads is removed after its expiry. Then the logs stop growing.
#include "sim/store/oracles/audit/audit.h"

#include "core/wal/inspect.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/oracles/progress.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kFirstKeys = 8;          // that are read as soon as the cluster is healed
constexpr int64_t kSpeedAfterHealing = 20;  // of the devices in a tight run

// A map with the shards of a new cluster. Stands in for the map of external nodes, which the oracle does not see.
shard::Map map_of_new_cluster(const Options& options) {
  shard::Map map;
  const shard::FoundCluster founding{.cluster = ClusterId(1),
                                     .replication_factor = 1,
                                     .shards = static_cast<uint32_t>(options[KvOption::shards]),
                                     .nodes = {{NodeId(1), Incarnation(1), "n1:1", "n1:1", ""}}};
  CHECK(map.apply(founding).has_value());
  return map;
}

std::set<uint32_t> written_keys(const Plan& plan) {
  std::set<uint32_t> keys;
  for (const PlannedClient& client : plan.clients)
    for (const PlannedOp& op : client.operations)
      if (op.kind != OpKind::kGet) keys.insert(op.key);
  return keys;
}

// Runs `mneme inspect wal` on the oldest segment of a node's log. If the disk is `intact`, the description must name
// the node and no damage.
Result<void> inspect_log(Env& env, NodeId node, bool intact) {
  auto names = env.disk.list("wal");
  if (names) std::erase_if(*names, wal::is_anchor_name);
  if (!names || names->empty()) return {};
  std::string text;
  const auto read =
      wal::inspect(env.disk, "wal/" + names->front(), [&](std::string_view line) { (text += line) += '\n'; });
  const std::string pattern = fmt::format("segment ..., node {}, ...summary of ...\nends at byte ...", node);
  if (!intact || (read && reply_matches(pattern, text) && !text.contains("damaged"))) return {};
  return corrupt("`mneme inspect wal` does not describe wal/{} of node {} as intact", names->front(), node);
}

class KvAudit : public ClusterView {
 public:
  explicit KvAudit(const Auditor& run) : ClusterView(run.cluster), run_(run) {
    for (uint32_t key = 0; key < kFirstKeys && key < options_[KvOption::keys]; ++key) keys_.insert(key);
    if (auto written = written_keys(run_.plan); written.size() <= kFirstKeys) keys_.merge(written);
  }

  // `after`: for messages, such as "everything was healed". `machines`: bit n stands for machine n.
  // Reads keys_, one after the other. heal_timeout is the deadline for the first reply; each reply then
  // gives the next read enough time for an election. Returns false if the run is over, because the cluster cannot
  // answer.
  //
  // While only `machines` are up, a cluster without an answer may be legitimate: late messages from a machine that is
  // held down can make that machine look alive, and cause a change of membership that needs it.
  bool read_keys(std::string_view after, uint64_t machines = ~uint64_t{0}) {
    if (cluster_.has_finding) return false;
    const WorldTime begun = world_.now();
    const WorldTime deadline = begun + time_of(WorldOption::heal_timeout);
    const WorldTime each =
        (options_[KvOption::client_timeout] + 4 * options_[KvOption::election_timeout]) * kMillisecond;
    const auto result = run_on(machine_, [&](Env& env) {
      return run_.client.read_all(env, keys_, deadline, each, duration_of(KvOption::request_timeout));
    });
    if (result) return true;
    if (excuses_standstill()) return false;
    if (!progress_.can_progress(machines)) {
      world_.trace().note(Probe::excused_needed_machine_down);
      world_.trace().record(0, "world", "no progress, which is allowed: the cluster needs a machine that is kept down");
      return true;
    }
    const int64_t ms = (world_.now() - begun) / kMillisecond;
    return holds("liveness", corrupt("{} ms after {}: {}", ms, after, result.error().message));
  }

  bool heal(KvFaults& faults) {
    const uint64_t first = progress_.quorum_to_heal();
    faults.end();
    if (!is_timed(options_)) world_.speed_up(kSpeedAfterHealing);
    std::string names;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) {
      cluster_.install_release(n);
      if (cluster_.runs_previous_release(n)) cluster_.restart(n);
      if ((first >> n & 1) == 0)
        cluster_.hold_down(n);
      else
        names += fmt::format("{}n{}", names.empty() ? "" : ",", n);
      cluster_.boot(n);
    }
    world_.trace().record(0, "world", fmt::format("healed: {}", names));
    if (first == ~uint64_t{0}) return read_keys("everything was healed");
    if (!read_keys(names + " were healed", first)) return false;
    world_.trace().record(0, "world", "healed: everything");
    for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.let_go(n);
    world_.sleep_for(time_of(KvOption::election_timeout));
    return read_keys("everything was healed");
  }

  void examine() {
    end_clients();
    // Real nodes do not show their map, and full ones refuse writes.
    auto wanted = [&](KvOption audit) {
      return options_[audit] != 0 && !cluster_.external_node && progress_.has_room();
    };
    if (settle() && check_service() && (!wanted(KvOption::audit_operations) || check_operations())) settle();
    if (cluster_.has_finding || !holds("storage", cluster_.white_box ? check_tables(cluster_) : Result<void>())) return;
    keys_.merge(written_keys(run_.plan));
    const bool restarts = options_[KvOption::audit] == static_cast<int64_t>(Audit::kRestart);
    if (restarts) restart();
    if (!read_keys(restarts ? "all nodes were restarted" : "the cluster came to rest")) return;
    if (!run_.workloads.empty() && settle() && !check_workloads(&Workload::audit)) return;
    // The version stays if a node is lost before its upgrade.
    if (map_.cluster_version() < kClusterVersion) return;
    if ((wanted(KvOption::audit_views) || wanted(KvOption::audit_commands)) && settle() && check_views() && settle())
      check_silence();
  }

 private:
  // Lets the clients finish their plans, and demands that blocked ones wake when they get work. Then ends every process
  // that is no node.
  void end_clients() {
    const WorldTime deadline =
        std::max(world_.now(), run_.plan.last_operation_at()) + time_of(KvOption::client_timeout);
    for (uint32_t m = nodes_.size() + 1; m < machine_.actor(); ++m)
      while (!cluster_.has_finding && world_.machine(m).running() && world_.now() < deadline)
        world_.sleep_for(50 * kMillisecond);
    check_workloads(&Workload::release);
    cluster_.clients_work = false;
    for (uint32_t m = nodes_.size() + 1; m <= world_.machine_count(); ++m) world_.machine(m).crash(CrashKind::kKill);
    world_.sleep_for(kMillisecond);  // until their fibers have ended
    world_.calm_down();
  }

  // Waits until all operations have ended, every shard has its replicas, and the cluster is at rest. Returns false if
  // the cluster misses the deadline, which is a finding, or if too many disks are damaged.
  bool settle() {
    const WorldTime timeout = (options_[WorldOption::heal_timeout] + 3 * options_[KvOption::lost_after]) * kMillisecond;
    bool restarted = false;
    for (const WorldTime deadline = world_.now() + timeout; !cluster_.has_finding;
         world_.sleep_for(97 * kMillisecond)) {
      if (!progress_.must_progress()) {
        world_.trace().note(Probe::excused_majority_damaged);
        return false;
      }
      std::optional<Finding> left = find_unrest(cluster_);
      if (!left) return true;
      // A removed node ends when it is refused at its start, so it runs on if all others had an old map then.
      if (world_.now() >= deadline - timeout / 2 && !std::exchange(restarted, true))
        for (uint32_t n = 1; n <= nodes_.size(); ++n)
          if (cluster_.is_retired(n)) cluster_.restart(n);
      if (world_.now() < deadline) continue;
      left->summary = fmt::format("{} ms after everything was healed: {}", timeout / kMillisecond, left->summary);
      left->account = progress_.account();
      cluster_.found(std::move(*left));
    }
    return false;
  }

  // A cluster with too many damaged disks may stop making progress. The run ends then, without a violation. A
  // difference that a snapshot has passed on is damage to a second replica, which the plan has not counted.
  bool excuses_standstill() {
    const bool has_spread =
        std::ranges::any_of(replicas_.logs().differed, [](const auto& group) { return group.second.size() > 1; });
    if (progress_.must_progress() || !(may_damage_any_disk(options_) || has_spread)) return false;
    world_.trace().note(Probe::excused_majority_damaged);
    world_.trace().record(0, "world", "no progress, which is allowed: too many disks are damaged");
    return true;
  }

  bool check_service() {
    const shard::Map map = cluster_.external_node ? map_of_new_cluster(options_) : map_;
    const Result<void> served = run_on(machine_, [&](Env& env) {
      auto result = run_.service.audit(env, run_.client, cluster_.serving(), map, progress_.has_room());
      run_.client.drop();
      return result;
    });
    // The audit's own writes may start the compaction that finds a damaged file.
    if (!served && excuses_standstill()) return false;
    return holds("service", served);
  }

  bool check_operations() {
    auto load = [&] { return with_player("operations", load_bulk_keys); };
    auto operate = [&] { return with_player("operations", audit_operations); };
    if (!load() || !settle() || !operate() || !settle()) return false;
    const uint32_t n = pick(nodes_.founders(), 4);
    // The operations read files, so a node with latent damage may lose its replicas while n is down.
    uint64_t reliable = ~(uint64_t{1} << n);
    for (uint32_t other = 1; other <= nodes_.size(); ++other)
      if (damage_.has_latent_damage(other)) reliable &= ~(uint64_t{1} << other);
    if (map_.replication_factor() >= 3 && cluster_.serving().size() == map_.nodes().size() &&
        progress_.can_progress(reliable)) {
      world_.trace().record(0, "fault", fmt::format("power loss of n{}, for the audit of operations", n));
      cluster_.hold_down(n);
      world_.sleep_for(3 * time_of(KvOption::election_timeout));
      if (!operate() || !load()) return false;  // after more writes, the node may need snapshots to catch up
      cluster_.let_go(n);
      if (!settle()) return false;
    }
    if (cluster_.is_serving(n) && !nodes_.is_replaced(n) && !damage_.is_damaged(n)) {
      cluster_.change_address(n);
      world_.sleep_for(10 * kMillisecond);  // until the node runs again
    }
    world_.trace().note(Probe::operations_audited);
    return true;
  }

  void restart() {
    const std::vector<uint32_t> serving = cluster_.serving();
    world_.trace().record(0, "fault", "power loss of all nodes, for the last audit");
    for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.hold_down(n);
    world_.sleep_for(kMillisecond);
    if (options_[KvOption::audit_views] != 0 && !serving.empty()) {
      const uint32_t n = serving.front();
      auto inspect = [&](Env& env) { return inspect_log(env, nodes_.id(n), !damage_.is_damaged(n)); };
      holds("views", run_on(world_.machine(n), inspect));
    }
    for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.let_go(n);
  }

  // A wrong reply is always a violation; no success in time is one only if the cluster must make progress.
  bool check_workloads(Result<void> (Workload::*check)(ClientStep&, Workload::Machines)) {
    const auto auditor = static_cast<uint32_t>(run_.plan.clients.size() + 1);
    const Duration timeout = duration_of(KvOption::request_timeout) + 2s;
    for (const auto& entry : run_.workloads) {
      if (cluster_.has_finding) break;
      Workload& workload = *entry.second;
      auto attempt = [&](Env& env) -> Result<void> {
        const std::vector<uint32_t> serving = cluster_.serving();
        if (serving.empty()) return fail(ErrorCode::kUnavailable, "no node runs");
        ++turns_;
        Env tuned = with_tuning(env, cluster_.tuning());
        ClientStep turn{tuned, world_, nodes_, timeout, auditor, turns_, turns_};
        return (workload.*check)(turn, serving);
      };
      const Result<void> result =
          run_on(machine_, [&](Env& env) { return KvPlayer(env, cluster_).repeat([&] { return attempt(env); }); });
      if (fails_with(result, ErrorCode::kNoSpace) && !progress_.has_room()) continue;
      if (result || result.error().code == ErrorCode::kCorrupt || progress_.must_progress())
        holds(workload.property(), result);
      else
        world_.trace().note(Probe::excused_majority_damaged);
    }
    return !cluster_.has_finding;
  }

  bool check_views() {
    world_.trace().note(Probe::commands_audited);
    return with_player("views", audit_views) && with_player("monitoring", audit_monitoring) &&
           with_player("service", [&](KvPlayer& player) { return check_library(player.env()); }) &&
           with_player("resources", [&](KvPlayer& player) { return check_expiry(player); });
  }

  // During faults any call of the library may fail, so only here can a run demand that calls succeed. The client
  // gets the addresses of all nodes, also of those that are gone.
  Result<void> check_library(Env& env) const {
    constexpr int kKeys = 8;
    client::Options options{.seeds = {}, .sessions = true, .timeout = duration_of(WorldOption::heal_timeout)};
    for (uint32_t n = 1; n <= nodes_.size(); ++n) options.seeds.push_back(nodes_.address(n));
    return client::with_client(env, std::move(options), [&](client::Client& client) -> Result<void> {
      for (int nth = 0; nth < 2 * kKeys; ++nth) {
        const std::string key = fmt::format("{{library{}}}", nth % kKeys);
        const client::Answer answer = client.call({"INCR", key});
        const int expected = 1 + nth / kKeys;
        if (answer.raw == fmt::format(":{}\r\n", expected)) continue;
        return not_yet("in an idle cluster, the client library gets no reply {} to INCR {}: {}", expected, key,
                       answer.raw.empty() ? answer.why : shown_reply(answer.raw));
      }
      return {};
    });
  }

  // The key expires when its group is quiescent, so only a timer can remove it.
  Result<void> check_expiry(KvPlayer& player) const {
    if (!cluster_.white_box) return {};
    TRY(player.complete(transcript_of(fmt::format("PSETEX unread {} v -> +OK", 8 * options_[KvOption::heartbeat]))));
    return player.repeat([&]() -> Result<void> {
      bool is_stored = false;
      for (const uint32_t n : cluster_.serving()) {
        for (const auto& replica : replicas_of(n))
          (void)visit_stored(world_.machine(n), replica->machine().table(), "unread", [&](const kv::KeyEntry& first) {
            is_stored |= first.key == "unread";
            return false;
          });
        if (is_stored)
          return fail(ErrorCode::kTimeout, fmt::format("n{} does not remove an expired key that nobody reads", n));
      }
      return {};
    });
  }

  // Reports of sizes and loads go on for a few intervals after the last write. Then no log may grow any more.
  void check_silence() {
    constexpr int kPeriods = 5;
    const WorldTime period = (options_["size_interval"] + 6000) * kMillisecond;  // longer than any timer of a node
    auto log_ends = [&] {
      std::vector<LogIndex> ends;
      for (const GroupId group : replicas_.groups())
        if (const uint32_t leader = nodes_.leader_of(group)) ends.push_back(nodes_.last_seen(leader, group)->last);
      return ends;
    };
    for (int nth = 0; nth < kPeriods; ++nth) {
      const std::vector<LogIndex> before = log_ends();
      world_.sleep_for(period);
      if (log_ends() == before) return;
    }
    holds("convergence", fail(ErrorCode::kTimeout, fmt::format("logs still grow after {} ms without any client",
                                                               kPeriods * period / kMillisecond)));
  }

  // Runs a process on the machine, and waits for its end.
  Result<void> run_on(Machine& machine, Machine::Program program) {
    std::optional<Result<void>> result;
    machine.boot(cluster_.scope(), std::move(program), [&](Result<void> r) { result = std::move(r); });
    while (!result) world_.sleep_for(10 * kMillisecond);
    return *result;
  }

  bool with_player(std::string property, const std::function<Result<void>(KvPlayer&)>& check) {
    const Result<void> result = run_on(machine_, [&](Env& env) {
      KvPlayer player(env, cluster_);
      return check(player);
    });
    // A check may be the first to read a damaged file, as a split does. A wrong reply is never excused.
    if (!result && result.error().code != ErrorCode::kCorrupt && excuses_standstill()) return false;
    return holds(std::move(property), result);
  }

  // Reports an error as a violation of the property. Returns whether the run goes on.
  bool holds(std::string property, const Result<void>& result) {
    if (result) return !cluster_.has_finding;
    const std::string& message = result.error().message;
    cluster_.found({std::move(property), message, {}, message.contains('\n') ? "" : progress_.account()});
    return false;
  }

  const Auditor& run_;
  const KvProgress progress_{cluster_};
  Machine& machine_ = *world_.find_machine("auditor");
  std::set<uint32_t> keys_;  // that read_keys() reads
  uint32_t turns_ = 0;       // of the auditor in workloads
};

}  // namespace

bool heal_cluster(const Auditor& auditor, KvFaults& faults) { return KvAudit(auditor).heal(faults); }
void examine_cluster(const Auditor& auditor) { KvAudit(auditor).examine(); }

}  // namespace mneme::sim
