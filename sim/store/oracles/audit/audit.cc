#include "sim/store/oracles/audit/audit.h"

#include <fmt/format.h>

#include "core/base/store_probes.h"
#include "core/client/client.h"
#include "core/replica/replica.h"
#include "core/wal/anchor.h"
#include "core/wal/inspect.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/oracles/audit/operation_audit.h"
#include "sim/store/oracles/audit/views.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr uint32_t kFirstKeys = 8;  // that are read as soon as the cluster is healed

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
  const std::string pattern = fmt::format("segment ..., node {}, ...summary of ...\nends at byte ...", node.value);
  if (!intact || (read && reply_matches(pattern, text) && !text.contains("damaged"))) return {};
  return fail(ErrorCode::kCorrupt, fmt::format("`mneme inspect wal` does not describe wal/{} of node {} as intact",
                                               names->front(), node.value));
}

}  // namespace

KvAudit::KvAudit(Parts parts) : run_(std::move(parts)) {
  for (uint32_t key = 0; key < kFirstKeys && key < run_.options[KvOption::keys]; ++key) keys_.insert(key);
  if (auto written = written_keys(run_.plan); written.size() <= kFirstKeys) keys_.merge(written);
}

void KvAudit::examine() {
  // Real nodes do not show their map, and full ones refuse writes.
  auto wanted = [&](KvOption audit) {
    return run_.options[audit] != 0 && !run_.cluster.external_node && run_.options[KvOption::memory] == 0;
  };
  if (settle() && check_service() && (!wanted(KvOption::audit_operations) || check_operations())) settle();
  if (run_.finding || !holds("storage", run_.white_box ? run_.rest.check_tables() : Result<void>())) return;
  keys_.merge(written_keys(run_.plan));
  const bool restarts = run_.options[KvOption::audit] == static_cast<int64_t>(Audit::kRestart);
  if (restarts) restart();
  if (!read_keys(restarts ? "all nodes were restarted" : "the cluster came to rest")) return;
  if (!run_.workloads.empty() && settle() && !check_workloads(&Workload::audit)) return;
  if ((wanted(KvOption::audit_views) || wanted(KvOption::audit_commands)) && settle() && check_views() && settle())
    check_silence();
}

// A cluster with too many damaged disks may stop making progress. The run ends then, without a violation.
bool KvAudit::excuses_standstill() {
  if (run_.progress.must_progress() || run_.options[KvOption::regime] != static_cast<int64_t>(Regime::kUnrestricted))
    return false;
  run_.world.trace().note(Probe::excused_majority_damaged);
  run_.world.trace().record(0, "world", "no progress, which is allowed: too many disks are damaged");
  return true;
}

// Reads keys_, one after the other. heal_timeout is the deadline for the first reply; each reply then
// gives the next read enough time for an election. Returns false if the run is over, because the cluster cannot answer.
//
// While only `machines` are up, a cluster without an answer may be legitimate: late messages from a machine that is
// held down can make that machine look alive, and cause a change of membership that needs it.
bool KvAudit::read_keys(std::string_view after, uint64_t machines) {
  if (run_.finding) return false;
  const WorldTime begun = run_.world.now();
  const WorldTime deadline = begun + run_.options[WorldOption::heal_timeout] * kMillisecond;
  const WorldTime each =
      (run_.options[KvOption::client_timeout] + 4 * run_.options[KvOption::election_timeout]) * kMillisecond;
  const auto result = run_on(run_.machine, [&](Env& env) { return run_.auditor.read_all(env, keys_, deadline, each); });
  if (result) return true;
  if (excuses_standstill()) return false;
  if (!run_.progress.can_progress(machines)) {
    run_.world.trace().note(Probe::excused_needed_machine_down);
    run_.world.trace().record(0, "world",
                              "no progress, which is allowed: the cluster needs a machine that is kept down");
    return true;
  }
  run_.found(
      {"liveness",
       fmt::format("{} ms after {}: {}", (run_.world.now() - begun) / kMillisecond, after, result.error().message),
       {},
       run_.progress.account()});
  return false;
}

// Waits until all operations have ended, every shard has its replicas, and the cluster is at rest. Returns false if
// the cluster misses the deadline, which is a finding, or if too many disks are damaged.
bool KvAudit::settle() {
  const WorldTime timeout =
      (run_.options[WorldOption::heal_timeout] + 3 * run_.options[KvOption::lost_after]) * kMillisecond;
  bool restarted = false;
  for (const WorldTime deadline = run_.world.now() + timeout; !run_.finding; run_.world.sleep_for(97 * kMillisecond)) {
    if (!run_.progress.must_progress()) {
      run_.world.trace().note(Probe::excused_majority_damaged);
      return false;
    }
    const std::optional<std::string> work = run_.progress.unsettled();
    std::optional<Finding> left = work ? Finding{"settling", *work} : run_.rest.restless(run_.white_box);
    if (!left) return true;
    // A removed node ends when it is refused at its start, so it runs on if all others had an old map then.
    if (run_.world.now() >= deadline - timeout / 2 && !std::exchange(restarted, true))
      for (uint32_t n = 1; n <= run_.nodes.size(); ++n)
        if (run_.cluster.is_retired(n)) run_.cluster.restart(n);
    if (run_.world.now() < deadline) continue;
    left->summary = fmt::format("{} ms after everything was healed: {}", timeout / kMillisecond, left->summary);
    left->account = run_.progress.account();
    run_.found(std::move(*left));
  }
  return false;
}

bool KvAudit::check_service() {
  const shard::Map map = run_.cluster.external_node ? map_of_new_cluster(run_.options) : run_.oracle.shape().map();
  const Result<void> served = run_on(run_.machine, [&](Env& env) {
    auto result = run_.service.audit(env, run_.auditor, run_.cluster.serving(), map);
    run_.auditor.drop();
    return result;
  });
  // The audit's own writes may start the compaction that finds a damaged file.
  if (!served && excuses_standstill()) return false;
  return holds("service", served);
}

bool KvAudit::check_operations() {
  const shard::Map& map = run_.oracle.shape().map();
  auto load = [&] {
    return with_player("operations", [&](KvPlayer& player) { return load_bulk_keys(player, run_.options); });
  };
  auto operate = [&] {
    return with_player("operations", [&](KvPlayer& player) {
      return audit_operations(player, run_.options, run_.nodes, run_.cluster, map);
    });
  };
  if (!load() || !settle() || !operate() || !settle()) return false;
  const auto n = static_cast<uint32_t>(run_.world.fate().between(1, run_.nodes.founders(), Choice::kMachine, 0, 0, 4));
  // The operations read files, so a node with latent damage may lose its replicas while n is down.
  uint64_t reliable = ~(uint64_t{1} << n);
  for (uint32_t other = 1; other <= run_.nodes.size(); ++other)
    if (run_.damage.has_latent_damage(other)) reliable &= ~(uint64_t{1} << other);
  if (map.replication_factor() >= 3 && run_.cluster.serving().size() == map.nodes().size() &&
      run_.progress.can_progress(reliable)) {
    run_.world.trace().record(0, "fault", fmt::format("power loss of n{}, for the audit of operations", n));
    run_.cluster.hold_down(n);
    run_.world.sleep_for(3 * run_.options[KvOption::election_timeout] * kMillisecond);
    if (!operate() || !load()) return false;  // after more writes, the node may need snapshots to catch up
    run_.cluster.let_go(n);
    if (!settle()) return false;
  }
  if (run_.cluster.is_serving(n) && !run_.nodes.is_replaced(n) && !run_.damage.is_damaged(n)) {
    run_.cluster.change_address(n);
    run_.world.sleep_for(10 * kMillisecond);  // until the node runs again
  }
  run_.world.trace().note(Probe::operations_audited);
  return true;
}

void KvAudit::restart() {
  const std::vector<uint32_t> serving = run_.cluster.serving();
  run_.world.trace().record(0, "fault", "power loss of all nodes, for the last audit");
  for (uint32_t n = 1; n <= run_.nodes.size(); ++n) run_.cluster.hold_down(n);
  run_.world.sleep_for(kMillisecond);
  if (run_.options[KvOption::audit_views] != 0 && !serving.empty()) {
    const uint32_t n = serving.front();
    auto inspect = [&](Env& env) { return inspect_log(env, run_.nodes.id(n), !run_.damage.is_damaged(n)); };
    holds("views", run_on(run_.world.machine(n), inspect));
  }
  for (uint32_t n = 1; n <= run_.nodes.size(); ++n) run_.cluster.let_go(n);
}

// A wrong reply is always a violation; no success in time is one only if the cluster must make progress.
bool KvAudit::check_workloads(Result<void> (Workload::*check)(Turn&, Workload::Machines)) {
  const auto auditor = static_cast<uint32_t>(run_.plan.clients.size() + 1);
  const Duration timeout = std::chrono::milliseconds(run_.options[KvOption::request_timeout]) + 2s;
  for (const auto& entry : run_.workloads) {
    if (run_.finding) break;
    Workload& workload = *entry.second;
    auto attempt = [&](Env& env) -> Result<void> {
      const std::vector<uint32_t> serving = run_.cluster.serving();
      if (serving.empty()) return fail(ErrorCode::kUnavailable, "no node runs");
      ++turns_;
      Turn turn{env, run_.world, run_.nodes, timeout, auditor, turns_, turns_};
      return (workload.*check)(turn, serving);
    };
    const Result<void> result = run_on(run_.machine, [&](Env& env) {
      return KvPlayer(env, run_.world, run_.options, run_.nodes, run_.cluster).repeat([&] { return attempt(env); });
    });
    if (result || result.error().code == ErrorCode::kCorrupt || run_.progress.must_progress())
      holds(workload.property(), result);
    else
      run_.world.trace().note(Probe::excused_majority_damaged);
  }
  return !run_.finding;
}

bool KvAudit::check_views() {
  auto views = [&](KvPlayer& player) -> Result<void> {
    for (const uint32_t n : run_.cluster.serving())
      TRY(audit_view(player, n, run_.nodes.id(n), run_.oracle.shape().map()));
    return {};
  };
  const std::vector<uint32_t> serving = run_.cluster.serving();
  const uint32_t n = serving[run_.world.fate().between(0, serving.size() - 1, Choice::kMachine, 0, 0, 41)];
  auto monitor = [&](Env& env) {
    return KvPlayer(env, run_.world, run_.options, run_.nodes, run_.cluster).repeat([&] {
      return KvMonitor(run_.world, run_.cluster).check_at_rest(env, n, !run_.damage.is_damaged(n));
    });
  };
  run_.world.trace().note(Probe::commands_audited);
  return with_player("views", views) && holds("monitoring", run_on(run_.machine, monitor)) &&
         holds("service", run_on(run_.machine, [&](Env& env) { return check_library(env); })) &&
         with_player("resources", [&](KvPlayer& player) { return check_expiry(player); });
}

// During faults any call of the library may fail, so only here can a run demand that calls succeed. The client
// gets the addresses of all nodes, also of those that are gone.
Result<void> KvAudit::check_library(Env& env) const {
  constexpr int kKeys = 8;
  client::Options options{
      .seeds = {}, .sessions = true, .timeout = std::chrono::milliseconds(run_.options[WorldOption::heal_timeout])};
  for (uint32_t n = 1; n <= run_.nodes.size(); ++n) options.seeds.push_back(run_.nodes.address(n));
  return client::with_client(env, std::move(options), [&](client::Client& client) -> Result<void> {
    for (int nth = 0; nth < 2 * kKeys; ++nth) {
      const std::string key = fmt::format("{{library{}}}", nth % kKeys);
      const client::Answer answer = client.call({"INCR", key});
      const int expected = 1 + nth / kKeys;
      if (answer.raw == fmt::format(":{}\r\n", expected)) continue;
      return fail(ErrorCode::kUnavailable,
                  fmt::format("in an idle cluster, the client library gets no reply {} to INCR {}: {}", expected, key,
                              answer.raw.empty() ? answer.why : shown_reply(answer.raw)));
    }
    return {};
  });
}

bool KvAudit::has_key(uint32_t machine, const replica::Replica& replica, std::string_view key) const {
  bool found = false;
  (void)StoredState(run_.world.machine(machine), replica.machine()).visit(key, [&](const kv::KeyEntry& entry) {
    found = entry.key == key;
    return false;
  });
  return found;
}

// The key expires when its group is quiescent, so only a timer can remove it.
Result<void> KvAudit::check_expiry(KvPlayer& player) const {
  if (!run_.white_box) return {};
  TRY(player.complete(transcript_of(fmt::format("PSETEX unread {} v -> +OK", 8 * run_.options[KvOption::heartbeat]))));
  return player.repeat([&]() -> Result<void> {
    for (const uint32_t n : run_.cluster.serving())
      for (const auto& replica : run_.oracle.replicas_on(run_.nodes.id(n)))
        if (has_key(n, *replica, "unread"))
          return fail(ErrorCode::kTimeout, fmt::format("n{} does not remove an expired key that nobody reads", n));
    return {};
  });
}

// Reports of sizes and loads go on for a few intervals after the last write. Then no log may grow any more.
void KvAudit::check_silence() {
  constexpr int kPeriods = 5;
  const WorldTime period = (run_.options["size_interval"] + 6000) * kMillisecond;  // longer than any timer of a node
  auto log_ends = [&] {
    std::vector<LogIndex> ends;
    for (const GroupId group : run_.oracle.groups())
      if (const uint32_t leader = run_.nodes.leader_of(group))
        ends.push_back(run_.nodes.last_seen(leader, group)->last);
    return ends;
  };
  for (int nth = 0; nth < kPeriods; ++nth) {
    const std::vector<LogIndex> before = log_ends();
    run_.world.sleep_for(period);
    if (log_ends() == before) return;
  }
  holds("convergence", fail(ErrorCode::kTimeout, fmt::format("logs still grow after {} ms without any client",
                                                             kPeriods * period / kMillisecond)));
}

// Runs a process on the machine, and waits for its end.
Result<void> KvAudit::run_on(Machine& machine, Machine::Program program) {
  std::optional<Result<void>> result;
  machine.boot(run_.scope, std::move(program), [&](Result<void> r) { result = std::move(r); });
  while (!result) run_.world.sleep_for(10 * kMillisecond);
  return *result;
}

bool KvAudit::with_player(std::string property, const std::function<Result<void>(KvPlayer&)>& check) {
  return holds(std::move(property), run_on(run_.machine, [&](Env& env) {
                 KvPlayer player(env, run_.world, run_.options, run_.nodes, run_.cluster);
                 return check(player);
               }));
}

// Reports an error as a violation of the property. Returns whether the run goes on.
bool KvAudit::holds(std::string property, const Result<void>& result) {
  if (!result) run_.found({std::move(property), result.error().message, {}, run_.progress.account()});
  return !run_.finding;
}

}  // namespace mneme::sim
