#include "cmd/systems/seed_kinds.h"

#include <numeric>

#include "cmd/systems/kv_system.h"
#include "core/base/hash.h"
#include "sim/store/faults/swarm.h"

namespace mneme::cmd {

namespace {

struct SeedKind {
  std::string_view name;  // The name of a scenario.
  uint64_t seeds = 0;     // How many seeds of each round get this kind.
};

// The kinds without seeds run only on request, because the kind "cluster" can draw everything that they do.
// docs/internals/DETECTION.md lists the shares.
constexpr SeedKind kSeedKinds[] = {
    {"cluster", 24},      {"race_drill", 3},  {"applications"},    {"subscribers"},     {"loans"},
    {"sessions"},         {"small_memory"},   {"backups"},         {"large_values"},    {"transactions"},
    {"joined"},           {"sick", 3},        {"costly", 3},       {"recoveries"},      {"node_drill", 8},
    {"eviction"},         {"reshards"},       {"commit_drill", 2}, {"backup_drill", 2}, {"log_drill", 2},
    {"payload_drill", 1}, {"space_drill", 1}, {"rivals"},          {"shortcuts"},       {"repair_drill", 1},
};

// Independent draws would leave a rare kind out of a hundred seeds. So each round of seeds has all kinds in their exact
// shares, in an order of its own.
int64_t kind_of_seed(uint64_t seed) {
  std::vector<int64_t> round;
  for (int64_t kind = 0; kind < std::ssize(kSeedKinds); ++kind) round.insert(round.end(), kSeedKinds[kind].seeds, kind);
  constexpr uint64_t kFirstRound = 2;  // Gives the kind "cluster" to seeds 1 and 7, which the manual replays.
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

// Draws all other options anew, from those of the kind's scenario and those that the user has set.
Result<void> apply_kind(sim::Options& drawn, const sim::Options& asked, const sim::Fate& fate) {
  if (!asked.asked("kind")) drawn.fix("kind", asked.text().empty() ? kind_of_seed(fate.number()) : 0);
  const sim::OptionTable& table = sim::kv_option_table();
  if (drawn["kind"] == 0) return table.reconcile()(drawn, asked, fate);
  sim::Options options = TRY(options_of(kSeedKinds[drawn["kind"]].name));
  for (size_t at = 0; at < table.size(); ++at)
    if (asked.asked(table[at].name)) TRY(options.set(table[at].name, asked.range(at)));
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
