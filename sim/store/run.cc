#include "sim/store/run.h"

#include "sim/check/formats.h"
#include "sim/run/brancher.h"
#include "sim/store/clients/client_factory.h"
#include "sim/store/clients/mixer/counterexample.h"
#include "sim/store/clients/parts.h"
#include "sim/store/cluster/inspector.h"
#include "sim/store/cluster/stored_state.h"
#include "sim/store/drills/drills.h"
#include "sim/store/oracles/audit/audit.h"
#include "sim/store/oracles/parts.h"
#include "sim/store/oracles/progress.h"
#include "sim/store/oracles/verdict.h"
#include "sim/store/scripts/scripts.h"

namespace mneme::sim {

namespace {

// No run reaches these.
constexpr int64_t kLargeShardKib = 1 << 20;
constexpr int64_t kBusyShardWrites = 20'000;

WorldOptions kv_world_options(const Options& options) {
  WorldOptions world = world_options(options);
  world.window_bytes = static_cast<size_t>(options[KvOption::send_window]) * limits::kKiB;
  return world;
}

// One run: owns the world, its nodes and clients, the faults, and the other parts (cluster/part.h).
class KvRun {
 public:
  KvRun(const Recipe& recipe, const Options& options, Plan plan, const RunHooks& hooks, const ExternalNode& node)
      : recipe_(recipe), options_(options), hooks_(hooks), plan_(std::move(plan)) {
    factory_.run_options = &options;
    factory_.may_cross = options[KvOption::old_entries] == 0;
    factory_.may_split = options["splits"] > 0 || options["reshards"] > 0 ||
                         options[KvOption::split_above] < kLargeShardKib ||
                         options[KvOption::split_writes] < kBusyShardWrites;
    factory_.may_swap = std::ranges::all_of(plan_.clients, [](const PlannedClient& client) {
      const auto watches = [](ClientStyle style) {
        return style > ClientStyle::kHashes && style != ClientStyle::kOneRedis && style != ClientStyle::kSearch;
      };
      return client.style == ClientStyle::kGenerated ? std::ranges::none_of(client.features, watches)
                                                     : !watches(client.style);
    });
    cluster_.found = found_;
    cluster_.white_box = hooks.white_box;
    cluster_.external_node = node;
    cluster_.start_client = std::bind_front(&KvRun::start_client, this);
    connect_oracle();
    if (hooks.begins) hooks.begins(world_, inspector_);
  }

  RunResult run() {
    world_.run(
        [&] { CHECK(fiber::with_scope(world_.scheduler(), [&](fiber::Scope& scope) { main(scope); }).has_value()); });
    for (const PartPtr& part : parts_) part->end();
    if (!finding_) finding_ = service_.judge_calm(log_.records);
    if (!finding_ && !result_.cut && !cluster_.external_node && hooks_.white_box) {
      ScriptOutcome outcome = play_asked_scripts(options_, world_.fate().draw(Choice::kMachine, 0, 0, 90));
      if (outcome.trace_hash != 0) world_.trace().fold_decision(outcome.trace_hash);
      finding_ = std::move(outcome.finding);
    }
    ClockErrors errors;
    for (uint32_t n = 1; n <= nodes_.size(); ++n) errors.add(world_.machine(n).clock_errors());
    oracle_.lifetimes().set_clock_errors(errors);
    result_.operations = log_.records.size();
    result_.unknown = std::ranges::count(log_.records, false, &OpRecord::is_decided);
    add_evictions(log_.records, oracle_.logs().evicted);
    if (hooks_.history) result_.history = check::write_jsonl(to_history(log_.records));
    if (!result_.cut) judge(log_, oracle_, nodes_, std::move(finding_), hooks_, result_);
    for (const PartPtr& part : parts_)
      if (result_.verdict == RunVerdict::kFailed) part->explain(result_);
    if (oracle_.commit_spec().has_missed_entry()) world_.trace().note(Probe::excused_unseen_entry);
    result_.script = script_in(result_.details);
    result_.events = world_.trace().event_count();
    result_.faults = faults_.struck().size();
    result_.struck = faults_.struck();
    result_.files = std::move(faults_.cues().report);
    result_.trace_hash = world_.trace().hash();
    result_.probes = world_.trace().probes();
    return std::move(result_);
  }

 private:
  void add_parts() {
    auto add = [this](PartPtr part) { parts_.emplace_back(std::move(part))->begin(); };
    auto lasts = [](const FaultPtr& fault) { return dynamic_cast<const LastingFault*>(fault.get()) != nullptr; };
    if (hooks_.white_box && options_[KvOption::specification] != 0) add(make_claims(cluster_, oracle_));
    if (hooks_.white_box) add(make_feed_watch(cluster_, oracle_));
    if (hooks_.white_box) add(make_forward_watch(cluster_, oracle_));
    add(make_key_tracer(cluster_, oracle_));
    add(make_costs(cluster_));
    if (hooks_.white_box) add(make_commit_record_watch(cluster_));
    if (hooks_.white_box) add(make_catch_up_watch(cluster_, oracle_));
    if (hooks_.white_box) add(make_account_watch(cluster_));
    if (hooks_.white_box && options_[KvOption::costly] != 0) add(make_fairness(faults_, oracle_));
    add(make_bounds(cluster_, oracle_, std::max(plan_.largest_value(), longest_costly_value(options_))));
    add(make_targets(cluster_, oracle_));
    add(make_monitor(cluster_));
    add(make_holds(faults_));
    add(make_operator(faults_));
    add(make_attacker(faults_));
    if (hooks_.white_box && !cluster_.external_node) add(make_wiretap(cluster_));
    add(make_idle_clients(cluster_));
    if (hooks_.white_box && options_[KvOption::previous_release] != 0) add(make_upgrade(cluster_));
    if (options_[KvOption::transcripts] > 0) add(make_script_player(cluster_));
    add(make_administrators(cluster_));
    if (options_[KvOption::setting_changes] > 0) add(make_setting_changes(cluster_));
    if (std::ranges::any_of(plan_.faults, lasts)) add(make_availability(faults_));
    if (hooks_.white_box && !cluster_.is_fully_connected())
      add(make_neighbours(cluster_, [this] { return has_trouble(); }));
    add(make_recoveries(faults_));
    const auto must_succeed = [this] { return progress_.must_progress(); };
    const auto must_write = [this] { return progress_.must_progress() && progress_.has_room(); };
    const auto must_evict = [this] { return progress_.must_progress() && options_[KvOption::memory] == 0; };
    const bool reshards = options_["reshards"] > 0 && !cluster_.external_node;
    if (options_[KvOption::max_data] > 0)
      add(make_cache_users(cluster_, must_evict, plan_.tolerates_eviction() && !reshards));
    if (options_[KvOption::max_data] > 0 && hooks_.white_box) add(make_eviction_spec(cluster_, oracle_));
    if (reshards && hooks_.white_box) add(make_reshard_spec(cluster_, oracle_));
    if (reshards) add(make_reshard_users(faults_, must_write));
    if (options_[KvOption::backups] > 0) add(make_backups(cluster_, must_succeed));
  }

  void connect_oracle() {
    oracle_.damaged_logs_found = [&trace = world_.trace()] {
      return trace.times_reached(Probe::damaged_tail_found) + trace.times_reached(Probe::damaged_middle_found);
    };
    oracle_.has_damaged_checkpoint = [this](NodeId id, GroupId group) {
      return nodes_.machine_of(id) != 0 && cluster_.damage().has_damaged_checkpoint(nodes_.machine_of(id), group);
    };
    oracle_.after_difference_spread = [this](NodeId id, GroupId group) {
      for (uint32_t n = 1; n <= nodes_.size(); ++n)
        if (!id || nodes_.id(n) == id) cluster_.damage().damage_replica(n, group);
    };
    oracle_.max_sessions = cluster_.tuning().max_sessions;
    oracle_.world_time = [this] { return world_.now(); };
    oracle_.deferred_units = [this] { return world_.trace().times_reached(Probe::units_deferred); };
    oracle_.after_apply = [this](GroupId group, const raft::Entry& entry) {
      for (const PartPtr& part : parts_) part->applied(group, entry);
    };
    if (options_[KvOption::max_data] > 0)
      oracle_.evicted_by = [this](NodeId id, GroupId group, const raft::Entry& entry, const kv::Table& table) {
        const uint32_t n = nodes_.machine_of(id);
        return n == 0 ? std::vector<EvictedKey>() : evicted_by(entry, group, world_.machine(n), table);
      };
    if (options_[KvOption::leases] == 0) return;
    oracle_.clock_of = [this](NodeId id) {
      return nodes_.machine_of(id) == 0 ? kNever : world_.machine(nodes_.machine_of(id)).monotonic();
    };
  }

  void main(fiber::Scope& scope) {
    cluster_.make_machines(scope);
    const auto clients = static_cast<uint32_t>(plan_.clients.size());
    for (uint32_t c = 1; c <= clients; ++c) {
      world_.add_machine(fmt::format("c{}", c), {});
      clients_.push_back(factory_.make(plan_.clients[c - 1], c));
    }
    world_.add_machine("auditor", {});
    auditor_ = factory_.make_plain(auditor_plan_, clients + 1);
    add_parts();
    for (uint32_t n = 1; n <= nodes_.size(); ++n) cluster_.boot(n);
    for (uint32_t c = 1; c <= clients; ++c) start_client(c);
    scope.spawn("calm", [this] { sample(); });

    const WorldTime faults_end = std::min(options_[WorldOption::duration] * kMillisecond, recipe_.edits.end);
    const auto struck = fiber::with_scope(world_.scheduler(), [&](fiber::Scope& inner) {
      striking_ = &inner;
      for (const PartPtr& part : parts_) inner.spawn_daemon("part", [&part] { part->during_faults(); });
      faults_.run(scope, plan_.faults, std::min(faults_end, hooks_.until));
    });
    striking_ = nullptr;
    CHECK(struck.has_value());
    result_.cut = hooks_.until < faults_end && !finding_;
    if (!finding_ && !result_.cut) audit();

    for (const PartPtr& part : parts_)
      if (finding_) part->sample();  // the cause may be newer than the last sample
    world_.trace().record(0, "world", "the run ends");
    result_.virtual_ns = world_.now();
    end_processes();
    world_.sleep_for(20'000 * kMillisecond);  // until both ends of all connections have noticed
    scope.cancel();                           // cancels restarts that are still to come
  }

  void audit() {
    const Auditor auditor{cluster_, plan_, factory_.workloads(), service_, *auditor_};
    all_pass(&RunPart::before_healing);
    const bool only_reads = options_[KvOption::audit] == static_cast<int64_t>(Audit::kReads);
    if (heal_cluster(auditor, faults_) && all_pass(&RunPart::after_healing) && !only_reads) examine_cluster(auditor);
    if (!all_pass(&RunPart::after_audit)) return;
    end_processes();                 // their idling would only cost CPU time
    world_.sleep_for(kMillisecond);  // until their fibers have ended
    const Result<void> drilled = run_drills(world_, cluster_.scope(), cluster_.tuning(), faults_.drills);
    if (!drilled) found({"drill", drilled.error().message});
    all_pass(&RunPart::after_cluster);
  }

  bool all_pass(void (RunPart::*step)()) {
    for (size_t nth = 0; nth < parts_.size() && !finding_; ++nth) (*parts_[nth].*step)();
    return !finding_;
  }

  void found(Finding finding) {
    if (std::exchange(cluster_.has_finding, true)) return;
    if (const size_t end = finding.summary.find('\n'); end != std::string::npos && finding.account.empty()) {
      finding.account = finding.summary.substr(end + 1);
      finding.summary.resize(end);
    }
    world_.trace().record(0, "verdict", fmt::format("{}: {}", finding.property, finding.summary));
    finding_ = std::move(finding);
    result_.found_at = world_.now();
    brancher_.stop_asking();
    if (striking_) striking_->cancel();
  }

  void start_client(uint32_t c) {
    Machine& machine = world_.machine(nodes_.size() + c);
    if (!cluster_.clients_work || machine.running() || clients_[c - 1]->finished()) return;
    auto program = [this, c](Env& own) {
      Env env = with_tuning(own, cluster_.tuning());
      return clients_[c - 1]->run(env);
    };
    machine.boot(cluster_.scope(), program, [](const Result<void>&) {});
  }

  void end_processes() {
    cluster_.clients_work = false;
    cluster_.stop();
    for (uint32_t m = 1; m <= world_.machine_count(); ++m) world_.machine(m).crash(CrashKind::kKill);
  }

  void sample() {
    for (; result_.virtual_ns == 0; world_.sleep_for(heartbeat_)) {
      for (const PartPtr& part : parts_) part->sample();
      if (cluster_.clients_work) service_.sample(has_trouble());
    }
  }

  // Whether anything gives the cluster a reason to fail its clients now.
  bool has_trouble() {
    if (world_.now() <= std::max(faults_.over_at(), faults_.holds_over_at()) + heartbeat_) return true;
    for (uint32_t n = 1; n <= nodes_.size(); ++n)
      if (!nodes_.is_off(n) && !cluster_.is_serving(n)) return true;
    const Machine* idle = world_.find_machine("idle");
    return (idle && idle->running()) || world_.network().is_impaired() || !progress_.must_progress();
  }

  const Recipe& recipe_;
  const Options& options_;
  const RunHooks& hooks_;
  const Plan plan_;
  const WorldTime heartbeat_ = options_[KvOption::heartbeat] * kMillisecond;
  const Found found_ = std::bind_front(&KvRun::found, this);
  World world_{recipe_.world_seed(), kv_world_options(options_), hooks_.recorder};
  KvOracle oracle_{hooks_.white_box ? found_ : Found(), static_cast<uint32_t>(options_[KvOption::shards])};
  KvCluster cluster_{world_, options_, oracle_};
  const KvNodes& nodes_ = cluster_.nodes();
  const KvProgress progress_{cluster_};
  const KvInspector inspector_{cluster_};
  KvFaults faults_{world_, fault_targets(options_, plan_.damageable), cluster_};
  Brancher brancher_{faults_, kv_fault_kinds(), options_, recipe_, hooks_};
  KvService service_{world_, options_};
  ClientHistory log_;
  KvClientFactory factory_{world_, nodes_, log_, std::chrono::milliseconds(options_[KvOption::client_timeout]), found_};
  std::vector<std::unique_ptr<KvClientProcess>> clients_;
  const PlannedClient auditor_plan_{.readonly = options_[KvOption::readonly] > 30};  // in a third of the seeds
  std::unique_ptr<KvClient> auditor_;
  std::vector<PartPtr> parts_;
  fiber::Scope* striking_ = nullptr;  // the scope in which faults strike; null: none strike
  std::optional<Finding> finding_;
  RunResult result_;
};

}  // namespace

Result<RunResult> run_kv(const Recipe& recipe, const RunHooks& hooks) { return run_kv_with({}, recipe, hooks); }

Result<RunResult> run_kv_with(const ExternalNode& node, const Recipe& recipe, const RunHooks& hooks) {
  const Options options = TRY(recipe.options.expand(Fate(recipe.seed)));
  Plan plan = TRY(make_plan(Fate(recipe.seed), options, recipe.edits));
  return std::make_unique<KvRun>(recipe, options, std::move(plan), hooks, node)->run();
}

}  // namespace mneme::sim
