#include "cmd/systems/real_nodes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <csignal>
#include <cstring>
#include <set>

#include "cmd/common/exit_code.h"
#include "cmd/systems/seed_kinds.h"
#include "core/store/probes.h"
#include "sim/store/faults/faults.h"
#include "sim/store/run.h"

#ifdef __x86_64__
#include "sim/guest/kernel/guest.h"
#include "sim/guest/launch/scenario.h"
#include "sim/guest/system/scenario_runs.h"
#endif

namespace mneme::cmd {

namespace {

// The probes that ambushes wait for. Nodes log only these, because each line costs system calls.
std::span<const Probe> logged_probes() {
  static const std::vector<Probe> kProbes = [] {
    std::set<Probe> all{Probe::read_round_begun, Probe::lease_read_answered, Probe::leadership_handed_over};
    all.insert(sim::kv_triggers().begin(), sim::kv_triggers().end());
    return std::vector(all.begin(), all.end());
  }();
  return kProbes;
}

// The options that need the state of the replicas, which real nodes do not show.
std::vector<std::string_view> options_for_simulated_nodes() {
  std::vector<std::string_view> names{"regime", "kind", "max_data", "memory"};
  for (const std::span<const sim::FaultKind> family : {sim::kv_rollback_kinds(), sim::kv_operation_kinds()})
    for (const sim::FaultKind& kind : family) names.push_back(kind.count.name);
  return names;
}

// Those of the store, but seeds draw none of the above.
const sim::OptionTable& option_table() {
  static const sim::OptionTable kTable = [] {
    sim::OptionTable table =
        sim::make_kv_option_table([](sim::Options& drawn, sim::Options asked, const sim::Fate& fate) {
          for (const std::string_view name : options_for_simulated_nodes())
            if (!asked.asked(name))
              for (sim::Options* options : {&drawn, &asked}) options->fix(name, 0);
          return sim::kv_option_table().reconcile()(drawn, asked, fate);
        });
    const sim::OptionTable& with_kinds = *kv_system_with_kinds().options;
    table.add(with_kinds[with_kinds.find("kind").value()]);
    return table;
  }();
  return kTable;
}

#ifdef __x86_64__

namespace guest = sim::guest;

Result<void> refuse_options(const sim::Options& options) {
  for (const std::string_view name : options_for_simulated_nodes())
    if (options[name] != 0)
      return fail(
          ErrorCode::kInvalid,
          fmt::format(
              "the option {} needs the state of the replicas, which real nodes do not show; use the scenario kv",
              name));
  return {};
}

guest::Command command_of(const node::Config& config, std::string_view io) {
  auto mib = [](size_t bytes) { return (bytes + limits::kMiB - 1) / limits::kMiB; };
  std::vector<std::string> members, probes;
  for (const node::Member& member : config.cluster)
    members.push_back(fmt::format("{}={}", member.id.value, env::to_string(member.address)));
  for (const Probe probe : logged_probes()) probes.emplace_back(name_of(probe));
  std::string line = fmt::format(
      "exec 2>&1 /run/bin/mneme node --data /data --no-auth --id {} --listen {} --shards {} --copies {} --io {} "
      "--election-timeout {} --heartbeat {} --request-timeout {} --lost-after {}ms --segment {} --checkpoint {} "
      "--log-probes {}",
      config.id.value, env::to_string(config.listen), config.shards,
      std::min<size_t>(config.replication_factor, std::max<size_t>(config.cluster.size(), 1)), io,
      config.election_timeout / 1ms, config.heartbeat_interval / 1ms, config.request_timeout / 1ms,
      std::max(config.lost_after, 5 * config.election_timeout) / 1ms, mib(config.segment_bytes),
      mib(config.checkpoint_log_bytes), fmt::join(probes, ","));
  if (!members.empty()) line += fmt::format(" --cluster {}", fmt::join(members, ","));
  if (config.cluster_version < kClusterVersion) line += fmt::format(" --cluster-version {}", config.cluster_version);
  if (!config.balance) line += " --no-balance";
  // `mneme node` refuses a lease that ends before the next heartbeat.
  if (config.lease / 1ms * (1'000'000 - config.drift_ppm) / 1000 > config.heartbeat_interval / 1us)
    line += fmt::format(" --lease {} --max-drift {}", config.lease / 1ms, config.drift_ppm);
  guest::Command command{.line = line, .environment = {"MNEME_SECRET=a-secret-that-only-simulated-nodes-use"}};
  if (config.max_descriptors != 0) command.descriptors = config.max_descriptors;
  return command;
}

// The inverse of exit_for() in node.cc. Failing disks and damaged files have the same exit code, but only a failing
// disk has an error of the system in its message. An unreadable file counts as damaged.
Result<void> result_of(const guest::Exit& exit, std::string_view last_line) {
  if (exit.code == kOk || exit.code == 128 + SIGTERM) return {};  // the signal may come before the node has a handler
  if (exit.code != kIo) return fail(exit.code == kConfiguration ? ErrorCode::kRefused : ErrorCode::kInvalid, exit.text);
  const bool disk_fails = (last_line.contains(std::strerror(EIO)) && !last_line.contains("read /data/")) ||
                          last_line.contains(std::strerror(ENOSPC));
  return fail(disk_fails ? ErrorCode::kIo : ErrorCode::kCorrupt, exit.text);
}

Result<sim::RunResult> run(const sim::Recipe& recipe, sim::RunHooks hooks) {
  TRY(refuse_options(TRY(recipe.options.expand(sim::Fate(recipe.seed)))));
  hooks.white_box = false;
  guest::Tracer tracer;
  std::optional<Error> trouble;
  auto run_node = [&](Env& env, sim::Machine& machine, const node::Config& config,
                      node::Ending& ending) -> Result<void> {
    constexpr std::string_view kWays[] = {"adaptive", "blocking", "thread"};
    const std::string_view io = kWays[(recipe.seed + machine.actor()) % std::size(kWays)];
    std::string last_line;
    auto on_line = [&](std::string_view line) {
      constexpr std::string_view kPrefix = "probe ";
      last_line = line;
      for (const Probe probe : logged_probes())
        if (line.starts_with(kPrefix) && line.substr(kPrefix.size()) == name_of(probe)) env.trace.reached(probe);
    };
    const auto exit = guest::run_guest(env, machine, tracer, command_of(config, io), on_line, [&] { ending.wait(); });
    if (exit && exit->code != kUsage) return result_of(*exit, last_line);
    if (!trouble) trouble = exit ? Error{ErrorCode::kInvalid, machine.name() + " " + exit->text} : exit.error();
    return std::unexpected(*trouble);
  };
  const Result<sim::RunResult> result = sim::run_kv_with(run_node, recipe, hooks);
  return trouble ? guest::result_after(*trouble) : result;
}

#else

Result<sim::RunResult> run(const sim::Recipe&, const sim::RunHooks&) {
  return fail(ErrorCode::kUnsupported, "real nodes can be simulated only on x86-64");
}

#endif

}  // namespace

sim::SystemKind real_nodes_system() {
  sim::SystemKind system = kv_system_with_kinds();
  system.name = "real-nodes";
  system.what = "the store, as processes of `mneme node`";
  system.options = &option_table();
  system.run = run;
  system.probes = logged_probes();
  system.has_guests = true;
  return system;
}

}  // namespace mneme::cmd
