#include "sim/store/run.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

#include "core/base/store_probes.h"
#include "sim/check/formats.h"
#include "sim/run/brancher.h"
#include "sim/store/clients/backups/backups.h"
#include "sim/store/clients/client_factory.h"
#include "sim/store/clients/idle_clients.h"
#include "sim/store/clients/operator.h"
#include "sim/store/clients/recovery/recovery.h"
#include "sim/store/clients/user_changes.h"
#include "sim/store/cluster/inspector.h"
#include "sim/store/drills/drills.h"
#include "sim/store/faults/faults.h"
#include "sim/store/faults/holds/holds.h"
#include "sim/store/faults/hostile.h"
#include "sim/store/oracles/audit/audit.h"
#include "sim/store/oracles/audit/monitor.h"
#include "sim/store/oracles/availability.h"
#include "sim/store/oracles/claims/claims.h"
#include "sim/store/oracles/costs.h"
#include "sim/store/oracles/growth.h"
#include "sim/store/oracles/progress.h"
#include "sim/store/oracles/rest.h"
#include "sim/store/oracles/service.h"
#include "sim/store/oracles/targets.h"
#include "sim/store/oracles/upgrade.h"
#include "sim/store/oracles/verdict.h"
#include "sim/store/plan/limits.h"
#include "sim/store/scripts/scripts.h"
#include "sim/world/network.h"

namespace mneme::sim {

namespace {

constexpr WorldTime kGrowthInterval = 100 * kMillisecond;

WorldOptions kv_world_options(const Options& options) {
  WorldOptions world = world_options(options);
  world.window_bytes = static_cast<size_t>(options[KvOption::send_window]) * limits::kKiB;
  return world;
}

// One run: owns the world, its nodes and clients, the faults, and the oracles.
class KvRun {
 public:
  KvRun(const Recipe& recipe, const Options& options, Plan plan, const RunHooks& hooks, const ExternalNode& node)
      : options_(options),
        hooks_(hooks),
        world_(recipe.world_seed(), kv_world_options(options), hooks.recorder),
        plan_(std::move(plan)),
        end_(recipe.edits.end),
        oracle_(
            hooks.white_box ? [this](Finding finding) { found(std::move(finding)); } : std::function<void(Finding)>(),
            static_cast<uint32_t>(options[KvOption::shards])),
        nodes_(options, oracle_),
        damage_(world_, options, oracle_, nodes_),
        cluster_(world_, options, oracle_, nodes_, damage_, [this](Finding finding) { found(std::move(finding)); }),
        progress_(world_, options, oracle_, nodes_, damage_, cluster_),
        operator_(world_, nodes_, cluster_, oracle_.shape(), options_, nodes_.size() + client_count() + 2),
        hostile_(world_, nodes_, oracle_.shape()),
        faults_(world_, fault_targets(options, plan_.damageable), nodes_, damage_, cluster_, hostile_, holds_),
        brancher_(faults_, kv_fault_kinds(), options, recipe, hooks),
        growth_(options, std::max(plan_.largest_value(), longest_costly_value(options))),
        targets_(world_, nodes_, options) {
    oracle_.judge_proposal = [this](NodeId leader, const raft::Entry& entry) {
      return targets_.proposed(leader, entry);
    };
    oracle_.damaged_logs_found = [&trace = world_.trace()] {
      return trace.times_reached(Probe::damaged_tail_found) + trace.times_reached(Probe::damaged_middle_found);
    };
    oracle_.has_damaged_checkpoint = [this](NodeId id, GroupId group) {
      const uint32_t n = nodes_.machine_of(id);
      return n != 0 && damage_.has_damaged_checkpoint(n, group);
    };
    faults_.operate = std::bind_front(&KvOperator::begin, &operator_);
    oracle_.shape().after_step = [this](const shard::Shard& shard) { faults_.stepped(shard); };
    faults_.copy_for_recovery = [this](uint64_t machines, uint64_t choice) { recoveries_.copy(machines, choice); };
    factory_.run_options = &options;
    cluster_.external_node = node;
    cluster_.start_client = [this](uint32_t client) { start_client(client); };
    oracle_.max_sessions = cluster_.tuning().max_sessions;
    oracle_.world_time = [this] { return world_.now(); };
    oracle_.after_apply = [this](GroupId group, const raft::Entry& entry) {
      growth_.applied(group, entry);
      if (auto early = is_upgrade() ? upgrade_.applied(group, entry) : std::nullopt) found(std::move(*early));
    };
    if (options[KvOption::leases] != 0)
      oracle_.watch_leases([this](NodeId node) {
        const uint32_t n = nodes_.machine_of(node);
        return n == 0 ? kNever : world_.machine(n).monotonic();
      });
    oracle_.after_step = [this] {
      if (world_.now() >= growth_due_) look_for_growth();
    };
    auditor_plan_.readonly = options[KvOption::readonly] > 30;  // in a third of the seeds
    if (hooks.begins) hooks.begins(world_, inspector_);
  }

  RunResult run();

 private:
  void make_clients();
  void start_client(uint32_t client);
  void main(fiber::Scope& scope);
  void start_other_processes();
  void heal_and_audit();
  bool heal(KvAudit& audit);
  void end_clients(KvAudit& audit);
  bool back_up_healed_cluster();
  bool backups_hold(const Result<void>& result);
  void make_new_clusters();
  void end_processes();
  bool has_trouble();
  void sample();
  void monitor();
  void look_for_growth();
  void look_for_leaks();
  void add_scripts();
  void found(Finding finding);
  bool is_upgrade() const { return options_[KvOption::previous_release] != 0; }
  uint32_t client_count() const { return static_cast<uint32_t>(options_[KvOption::clients]); }
  Machine& client_machine(uint32_t client) { return world_.machine(nodes_.size() + client); }

  const Options& options_;
  const RunHooks& hooks_;
  World world_;
  Plan plan_;
  const WorldTime end_;  // PlanEdits::end
  KvOracle oracle_;
  KvNodes nodes_;
  KvDamage damage_;
  KvCluster cluster_;
  KvProgress progress_;
  KvOperator operator_;
  KvHostile hostile_;
  KvFaults faults_;
  KvHolds holds_{faults_, oracle_};
  Brancher brancher_;
  KvGrowth growth_;
  KvTargets targets_;
  KvService service_{world_, options_};
  KvAvailability availability_{world_, options_, oracle_, nodes_, cluster_, damage_, faults_};
  const KvRest rest_{world_, options_, oracle_, nodes_, cluster_, damage_};
  const KvUpgrade upgrade_{world_, oracle_, nodes_, cluster_};
  const KvInspector inspector_{world_, oracle_, nodes_};
  std::unique_ptr<KvClaims> claims_;  // null: switched off
  std::optional<KvCosts> costs_;      // while the world runs
  WorldTime growth_due_ = 0;          // world time of the next check
  ClientHistory log_;
  KvClientFactory factory_{world_, nodes_, log_, std::chrono::milliseconds(options_[KvOption::client_timeout]),
                           [this](Finding finding) { found(std::move(finding)); }};
  std::vector<std::unique_ptr<KvClientProcess>> clients_;
  std::optional<KvBackups> backups_;
  KvRecoveries recoveries_{world_, oracle_, nodes_, damage_, cluster_};
  PlannedClient auditor_plan_;
  std::unique_ptr<KvClient> auditor_;
  fiber::Scope* scope_ = nullptr;
  fiber::Scope* striking_ = nullptr;  // the scope in which faults strike; null: none strike
  bool stopping_ = false;             // no client is started any more
  bool cut_ = false;                  // as in RunResult
  std::optional<Finding> finding_;
  WorldTime ended_at_ = 0;  // see RunResult::virtual_ns
  WorldTime found_at_ = -1;
};

void KvRun::found(Finding finding) {
  if (finding_) return;
  world_.trace().record(0, "verdict", fmt::format("{}: {}", finding.property, finding.summary));
  finding_ = std::move(finding);
  found_at_ = world_.now();
  brancher_.stop_asking();
  if (striking_) striking_->cancel();
}

void KvRun::make_clients() {
  // The last client is the auditor.
  for (uint32_t c = 1; c <= client_count() + 1; ++c) {
    const bool auditor = c > client_count();
    world_.add_machine(auditor ? "auditor" : fmt::format("c{}", c), {});
    if (auditor)
      auditor_ = factory_.make_plain(auditor_plan_, c);
    else
      clients_.push_back(factory_.make(plan_.clients[c - 1], c));
  }
}

// Starts the processes that are neither nodes nor planned clients, each on a machine of its own.
void KvRun::start_other_processes() {
  auto start = [&](std::string name, Machine::Program program) {
    world_.add_machine(std::move(name), {}).boot(*scope_, std::move(program), [this](Result<void> result) {
      if (!result && result.error().code == ErrorCode::kCorrupt) found({"replies", result.error().message});
    });
  };
  start("operator", [this](Env& env) { return operator_.run(env); });
  if (options_["intrusions"] > 0) start("attacker", [this](Env& env) { return hostile_.run(env); });
  if (options_[KvOption::idle_clients] > 0)
    start("idle", [this](Env& env) {
      const auto node = static_cast<uint32_t>(world_.fate().between(1, nodes_.founders(), Choice::kMachine, 0, 0, 3));
      return run_idle_clients(env, nodes_.address(node), options_[KvOption::idle_clients],
                              std::chrono::milliseconds(options_[WorldOption::duration]));
    });
  if (is_upgrade() && hooks_.white_box)
    start("upgrader", [this](Env& env) -> Result<void> {
      found(upgrade_.try_new_commands(env, std::chrono::milliseconds(options_[KvOption::client_timeout])));
      return {};
    });
  if (options_[KvOption::transcripts] > 0)
    start("player", [this](Env& env) {
      KvPlayer player(env, world_, options_, nodes_, cluster_);
      return play_during_faults(player, world_, options_);
    });
  if (options_[KvOption::user_changes] > 0 && !cluster_.external_node)
    start("administrator", [this](Env& env) {
      return change_users_during_faults(env, world_, options_, nodes_, oracle_.shape().map());
    });
  if (std::ranges::any_of(plan_.faults, [](const FaultPtr& f) { return dynamic_cast<const LastingFault*>(f.get()); }))
    start("visitor", [this](Env& env) { return availability_.run(env); });
  if (options_[KvOption::backups] > 0)
    backups_.emplace(world_, *scope_, options_, nodes_,
                     hooks_.white_box && !cluster_.external_node ? &oracle_.logs() : nullptr);
}

void KvRun::start_client(uint32_t c) {
  Machine& m = client_machine(c);
  if (stopping_ || m.running() || clients_[c - 1]->finished()) return;
  m.boot(
      *scope_,
      [this, c](Env& own) {
        Env env = with_tuning(own, cluster_.tuning());
        return clients_[c - 1]->run(env);
      },
      [](Result<void>) {});
}

void KvRun::heal_and_audit() {
  KvAudit audit({world_, options_, plan_, oracle_, nodes_, damage_, cluster_, progress_, rest_, service_,
                 client_machine(client_count() + 1), *auditor_, factory_.workloads(), *scope_, hooks_.white_box,
                 finding_, [this](Finding finding) { found(std::move(finding)); }});
  if (!heal(audit) || !back_up_healed_cluster() || options_[KvOption::audit] == static_cast<int64_t>(Audit::kReads))
    return;
  end_clients(audit);
  audit.examine();
}

// Heals the cluster when faults have ended. The cluster must make progress with the machines of
// KvProgress::quorum_to_heal() alone, and afterwards take back the others. Returns false if the run is over.
bool KvRun::heal(KvAudit& audit) {
  const uint64_t first = progress_.quorum_to_heal();
  faults_.end();
  operator_.end();
  hostile_.end();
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
  if (first == ~uint64_t{0}) return audit.read_keys("everything was healed");
  if (!audit.read_keys(names + " were healed", first)) return false;
  world_.trace().record(0, "world", "healed: everything");
  for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.let_go(n);
  world_.sleep_for(options_[KvOption::election_timeout] * kMillisecond);
  return audit.read_keys("everything was healed");
}

// Both return false if the run is over.
bool KvRun::back_up_healed_cluster() {
  auto must_succeed = [this] { return progress_.must_progress(); };
  return !backups_ || backups_hold(backups_->take_after_healing(cluster_.serving(), must_succeed));
}

bool KvRun::backups_hold(const Result<void>& result) {
  if (!result) found({"backup", result.error().message});
  return !finding_;
}

// Ends the old cluster first, whose idling would only cost CPU time.
void KvRun::make_new_clusters() {
  if (!backups_ && recoveries_.empty() && faults_.drills.empty()) return;
  end_processes();
  world_.sleep_for(kMillisecond);  // until their fibers have ended
  if (const Result<void> drilled = run_drills(world_, *scope_, cluster_.tuning(), faults_.drills); !drilled)
    return found({"drill", drilled.error().message});
  if (const Result<void> recovered = recoveries_.recover(*scope_); !recovered)
    return found({"recovery", recovered.error().message});
  if (backups_) backups_hold(backups_->restore());
}

void KvRun::end_processes() {
  stopping_ = true;
  cluster_.stop();
  for (uint32_t m = 1; m <= world_.machine_count(); ++m) world_.machine(m).crash(CrashKind::kKill);
}

// Lets the clients finish their plans. Then ends every process that is no node.
void KvRun::end_clients(KvAudit& audit) {
  const WorldTime deadline =
      std::max(world_.now(), plan_.last_operation_at()) + options_[KvOption::client_timeout] * kMillisecond;
  for (uint32_t c = 1; c <= client_count(); ++c)
    while (!finding_ && client_machine(c).running() && world_.now() < deadline) world_.sleep_for(50 * kMillisecond);
  audit.release_clients();
  stopping_ = true;
  for (uint32_t m = nodes_.size() + 1; m <= world_.machine_count(); ++m) world_.machine(m).crash(CrashKind::kKill);
  world_.sleep_for(kMillisecond);  // until their fibers have ended
  world_.calm_down();
}

// Whether anything gives the cluster a reason to fail its clients now.
bool KvRun::has_trouble() {
  if (world_.now() <= std::max(faults_.over_at(), holds_.over_at()) + options_[KvOption::heartbeat] * kMillisecond)
    return true;
  for (uint32_t n = 1; n <= nodes_.size(); ++n)
    if (!nodes_.is_off(n) && !cluster_.is_serving(n)) return true;
  const Machine* idle = world_.find_machine("idle");
  return (idle && idle->running()) || world_.network().is_impaired() || !progress_.must_progress();
}

// Runs once in each heartbeat interval, in a fiber of the world.
void KvRun::sample() {
  if (claims_) claims_->sample();
  if (auto excess = costs_->check()) return found(std::move(*excess));
  if (stopping_) return;
  service_.sample(has_trouble());
  if (auto unavailable = availability_.sample(holds_.over_at())) return found(std::move(*unavailable));
  for (uint32_t n = 1; n <= nodes_.size() && hooks_.white_box; ++n)
    if (auto waits = rest_.waits_in_vain(n)) return found(std::move(*waits));
}

// Scrapes one node during the faults, first while it starts.
void KvRun::monitor() {
  constexpr WorldTime kInterval = 100 * kMillisecond;
  constexpr int kLooksPerScrape = 37;  // more than three election timeouts
  KvMonitor monitor(world_, cluster_);
  const auto n = static_cast<uint32_t>(world_.fate().between(1, nodes_.size(), Choice::kMachine, 0, 0, 43));
  world_.sleep_for(kMillisecond << world_.fate().between(0, 11, Choice::kMachine, 0, 0, 44));
  for (int nth = 0; cluster_.config(n).monitored; ++nth) {
    const auto right = nth % kLooksPerScrape == 0 ? monitor.scrape(n) : monitor.scrape_in_brief_state(n);
    if (!right && hooks_.white_box) return found({"monitoring", fmt::format("at n{}, {}", n, right.error().message)});
    world_.sleep_for(kInterval);
  }
}

void KvRun::look_for_growth() {
  growth_due_ = world_.now() + kGrowthInterval;
  if (auto alarm = damage_.false_alarm()) return found({"false alarm", std::move(*alarm)});
  if (const uint32_t n = hostile_.deceived())
    return found({"authentication", fmt::format("n{} accepts the proof of a machine without the cluster secret", n)});
  for (uint32_t n = 1; n <= nodes_.size(); ++n) {
    const DiskState& disk = world_.machine(n).disk();
    if (auto grown = growth_.check_log(n, disk.contents("wal").bytes)) return found(std::move(*grown));
    if (auto busy = growth_.check_errors(n, disk.errors(), world_.now())) return found(std::move(*busy));
    if (auto beyond = rest_.beyond_bound(n)) return found(std::move(*beyond));
    for (GroupId group : oracle_.groups()) {
      // A power loss may bring removed files back. The replica removes them again before it hears of a leader.
      const raft::View* seen = nodes_.last_seen(n, group);
      const uint64_t files = seen && seen->leader ? disk.contents(fmt::format("group-{}", group.value)).files : 0;
      if (auto grown = growth_.check(n, group, files, seen)) return found(std::move(*grown));
    }
  }
}

void KvRun::look_for_leaks() {
  if (finding_) return;
  for (uint32_t m = 1; m <= world_.machine_count(); ++m) {
    const Machine& one = world_.machine(m);
    if (one.refused_files() > 0)
      return found({"descriptors", fmt::format("{} had no descriptor left for a file", one.name())});
    if (one.leaked_files() > 0)
      return found({"leak", fmt::format("{} left {} files open", one.name(), one.leaked_files())});
    if (size_t streams = world_.network().open_streams(m); streams > 0)
      return found({"leak", fmt::format("{} left {} connections open", one.name(), streams)});
    if (size_t listeners = world_.network().open_listeners(m); listeners > 0)
      return found({"leak", fmt::format("{} left {} listeners open", one.name(), listeners)});
  }
}

void KvRun::add_scripts() {
  if (finding_ || cut_ || cluster_.external_node || !hooks_.white_box) return;
  ScriptOutcome outcome = play_asked_scripts(options_, world_.fate().draw(Choice::kMachine, 0, 0, 90));
  if (outcome.trace_hash != 0) world_.trace().fold_decision(outcome.trace_hash);
  finding_ = std::move(outcome.finding);
}

void KvRun::main(fiber::Scope& scope) {
  scope_ = &scope;
  cluster_.make_machines(scope);
  if (hooks_.white_box && options_[KvOption::specification] != 0)
    claims_ =
        KvClaims::observe(world_, options_, oracle_, nodes_, cluster_, damage_, std::bind_front(&KvRun::found, this));
  make_clients();
  start_other_processes();
  for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.boot(n);
  for (uint32_t c = 1; c <= client_count(); ++c) start_client(c);
  scope.spawn("calm", [this] {
    for (; ended_at_ == 0; world_.sleep_for(options_[KvOption::heartbeat] * kMillisecond)) sample();
  });
  const WorldTime faults_end = std::min(options_[WorldOption::duration] * kMillisecond, end_);
  auto faults = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& inner) {
    striking_ = &inner;
    inner.spawn_daemon("monitor", [this] { monitor(); });
    if (backups_) inner.spawn_daemon("backups", [this] { backups_hold(backups_->take_during_faults()); });
    inner.spawn_daemon("holds", [this] { holds_.run(); });
    faults_.run(scope, plan_.faults, std::min(faults_end, hooks_.until));
  });
  striking_ = nullptr;
  CHECK(faults.has_value());
  cut_ = hooks_.until < faults_end && !finding_;
  if (!finding_ && !cut_) heal_and_audit();
  if (hooks_.white_box) look_for_growth();
  if (!finding_ && !cut_) make_new_clusters();
  world_.trace().record(0, "world", "the run ends");
  ended_at_ = world_.now();
  end_processes();
  world_.sleep_for(20'000 * kMillisecond);  // until both ends of all connections have noticed
  scope.cancel();                           // cancels restarts that are still to come
}

RunResult KvRun::run() {
  costs_.emplace(world_, options_, oracle_, nodes_);
  world_.run([&] {
    auto ended = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) { main(scope); });
    CHECK(ended.has_value());
  });
  if (auto excess = costs_->check()) found(std::move(*excess));
  costs_.reset();
  look_for_leaks();
  if (!finding_) finding_ = service_.judge_calm(log_.records);
  add_scripts();
  RunResult result;
  for (const OpRecord& record : log_.records) {
    ++result.operations;
    result.unknown += record.outcome == ClientOutcome::kUnknown || record.outcome == ClientOutcome::kOpen;
  }
  ClockErrors errors;
  for (uint32_t n = 1; n <= nodes_.size(); ++n) errors.add(world_.machine(n).clock_errors());
  oracle_.lifetimes().set_clock_errors(errors);
  if (hooks_.history) result.history = check::write_jsonl(to_history(log_.records));
  result.cut = cut_;
  if (!cut_) judge(log_, oracle_, nodes_, std::move(finding_), hooks_, result);
  result.events = world_.trace().event_count();
  result.faults = faults_.struck().size();
  result.struck = faults_.struck();
  result.found_at = found_at_;
  result.virtual_ns = ended_at_;
  result.trace_hash = world_.trace().hash();
  result.probes = world_.trace().probes();
  return result;
}

}  // namespace

Result<RunResult> run_kv(const Recipe& recipe, const RunHooks& hooks) { return run_kv_with({}, recipe, hooks); }

Result<RunResult> run_kv_with(const ExternalNode& node, const Recipe& recipe, const RunHooks& hooks) {
  const Options options = TRY(recipe.options.expand(Fate(recipe.seed)));
  Plan plan = TRY(make_plan(Fate(recipe.seed), options, recipe.edits));
  auto run = std::make_unique<KvRun>(recipe, options, std::move(plan), hooks, node);
  return run->run();
}

}  // namespace mneme::sim
