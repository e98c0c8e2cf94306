#include "cmd/systems/seed_kinds.h"

#include <numeric>

#include "cmd/systems/kv_system.h"
#include "core/base/hash.h"
#include "sim/store/faults/swarm.h"

namespace mneme::cmd {

namespace {

struct SeedKind {
  std::string_view name;  // of a scenario
  uint64_t seeds;         // in each round
  bool is_mixed = false;  // with the scenarios below
};

// docs/internals/DETECTION.md lists these shares.
constexpr SeedKind kSeedKinds[] = {
    {"cluster", 5},
    {"applications", 6, true},
    {"subscribers", 1, true},
    {"loans", 2, true},
    {"sessions", 1, true},
    {"small_memory", 1, true},
    {"backups", 1},
    {"large_values", 1},
    {"transactions", 1},
    {"joined", 1},
    {"sick", 3},
    {"costly", 3},
    {"recoveries", 1},
    {"node_drill", 8},
    {"eviction", 1},
    {"reshards", 2, true},
    {"commit_drill", 2},
    {"backup_drill", 2},
    {"log_drill", 3},
    {"payload_drill", 1},
    {"space_drill", 1},
    {"rivals", 1, true},
    {"shortcuts", 2},
};

// A mixed kind has the workload of its scenario, and also the options of one scenario from each of these lists.
constexpr std::string_view kFaultScenarios[] = {"reshape",       "reshape",     "churn",  "splits",
                                                "meta",          "leases",      "leases", "isolated_leaders",
                                                "stale_routers", "bad_network", "storm",  "single"};
constexpr std::string_view kStorageScenarios[] = {"kv", "small_cache"};

// Independent draws would leave a rare kind out of a hundred seeds. So each round of seeds has all kinds in their exact
// shares, in an order of its own.
int64_t kind_of_seed(uint64_t seed) {
  std::vector<int64_t> round;
  for (int64_t kind = 0; kind < std::ssize(kSeedKinds); ++kind) round.insert(round.end(), kSeedKinds[kind].seeds, kind);
  constexpr uint64_t kFirstRound = 2;  // makes clusters of the seeds 1 and 7, which the manual replays
  const uint64_t number = kFirstRound + (seed - 1) / round.size();
  for (size_t at = 1; at < round.size(); ++at) std::swap(round[at], round[mix(fold(number, at)) % (at + 1)]);
  return round[(seed - 1) % round.size()];
}

const sim::OptionSpec& kind_spec() {
  static const std::string kNames =
      std::accumulate(std::begin(kSeedKinds) + 1, std::end(kSeedKinds), std::string(kSeedKinds[0].name),
                      [](std::string names, const SeedKind& kind) { return names.append("|").append(kind.name); });
  constexpr int64_t kLast = std::ssize(kSeedKinds) - 1;
  static const sim::OptionSpec kSpec{
      "workload", "kind", kNames, 0,
      kLast,      0,      kLast,  "scenario that a seed runs; drawn only if no other option is set"};
  return kSpec;
}

Result<sim::Options> options_of(std::string_view scenario) {
  static const Harness kWithoutKinds{{kv_system()}, built_in_scenarios()};
  return TRY(load_scenario(kWithoutKinds, std::string(scenario))).options;
}

// Copies the options that are set in `over`; if `section` is not empty, only those of that section.
Result<void> overlay(sim::Options& options, const sim::Options& over, std::string_view section = {}) {
  for (size_t at = 0; at < options.table().size(); ++at)
    if (const sim::OptionSpec& spec = options.table()[at]; over.asked(spec.name) && spec.section.starts_with(section))
      TRY(options.set(spec.name, over.range(at)));
  return {};
}

Result<sim::Options> options_of(const SeedKind& kind, const sim::Fate& fate) {
  sim::Options own = TRY(options_of(kind.name));
  if (!kind.is_mixed) return own;
  const auto one_of = [&](std::span<const std::string_view> scenarios) {
    return options_of(scenarios[fate.between(0, scenarios.size() - 1, sim::Choice::kSwarm, xxh3(scenarios[0]))]);
  };
  sim::Options options = own;
  TRY(overlay(options, TRY(one_of(kStorageScenarios))));
  TRY(overlay(options, TRY(one_of(kFaultScenarios))));
  TRY(overlay(options, own, "workload"));
  return options;
}

// Draws all other options anew, from those of the kind's scenario and those that the user has set.
Result<void> apply_kind(sim::Options& drawn, const sim::Options& asked, const sim::Fate& fate) {
  if (!asked.asked("kind")) drawn.fix("kind", asked.text().empty() ? kind_of_seed(fate.number()) : 0);
  const sim::OptionTable& table = sim::kv_option_table();
  if (drawn["kind"] == 0) return table.reconcile()(drawn, asked, fate);
  sim::Options options = TRY(options_of(kSeedKinds[drawn["kind"]], fate));
  TRY(overlay(options, asked));
  options = TRY(options.expand(fate));
  for (size_t at = 0; at < table.size(); ++at) drawn.fix(table[at].name, options.at(at));
  return {};
}

}  // namespace

sim::SystemKind kv_system_with_kinds() {
  static const sim::OptionTable kTable = [] {
    sim::OptionTable table = sim::make_kv_option_table(apply_kind);
    table.add(kind_spec());
    return table;
  }();
  sim::SystemKind system = kv_system();
  system.options = &kTable;
  return system;
}

}  // namespace mneme::cmd
