#include "sim/store/faults/swarm.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "sim/store/faults/faults.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kPlanePoints = kSeedsPerRound / 2;
// Each of 1 to 12 is the difference of two of these, modulo 13. So the 13 rotations of this set are the lines.
constexpr std::array<uint64_t, 4> kFirstLine{0, 1, 3, 9};

// One of each two seeds. Not always the even one, because sweeps may divide their seeds by remainders.
bool is_scheduled(uint64_t seed) { return seed % 2 == mix(seed / 2) % 2; }

bool is_on_line(uint64_t feature, uint64_t seed) {
  const uint64_t point = mix(fold(feature, seed / kSeedsPerRound)) % kPlanePoints;
  return std::ranges::count(kFirstLine, (point + seed / 2) % kPlanePoints) > 0;
}

bool counts_faults(const OptionSpec& spec) {
  return std::ranges::any_of(kv_fault_kinds(), [&](const FaultKind& kind) { return kind.count.name == spec.name; });
}

// One fault is enough, because short runs have had their faults thinned out.
int64_t present_value(const OptionSpec& spec, const Fate& fate) {
  if (counts_faults(spec)) return 1;
  const auto value = static_cast<int64_t>(fate.magnitude(
      static_cast<uint64_t>(spec.from), static_cast<uint64_t>(spec.to), Choice::kSwarm, xxh3(spec.name)));
  return value != spec.benign() ? value : spec.from;
}

// The store's runs differ more in length than those of other systems: many short ones try many options, and a few long
// ones build up state.
constexpr OptionSpec kDuration{
    "workload",          "duration", "ms",   100,
    86'400'000,          4000,       40'000, "virtual time until faults end and everything is healed",
    Spread::kMagnitudes, 30'000};

// Cases of releases without this option list no value. If they have a written plan, their work takes no time, as then.
constexpr OptionSpec kWorkTime{"schedule",    "work_time",
                               "percent",     0,
                               1'000'000,     100,
                               100,           "share of its reported work for which a server is busy",
                               Spread::kEven, 0};

// An option that the user has set stays as it is.
void leave_out(Options& drawn, const Options& asked, const OptionSpec& spec) {
  if (!asked.asked(spec.name)) drawn.fix(spec.name, spec.benign());
}

void leave_out_section(Options& drawn, const Options& asked, std::string_view section) {
  for (size_t i = 0; i < drawn.table().size(); ++i)
    if (drawn.table()[i].section == section) leave_out(drawn, asked, drawn.table()[i]);
}

// Swarm testing by whole families. Without crashes, for example, a process lives long enough for a leak to show.
// The schedule of features returns some faults to half of these seeds.
void leave_out_families(Options& drawn, const Options& asked, const Fate& fate) {
  uint64_t family = 0;
  auto in_percent_of_seeds = [&](uint32_t percent) { return fate.chance(percent * 10'000, Choice::kSwarm, ++family); };
  auto leave_out_kinds = [&](std::span<const FaultKind> kinds) {
    for (const FaultKind& kind : kinds)
      if (kind.is_planned()) leave_out(drawn, asked, kind.count);
  };
  for (const std::span<const FaultKind> kinds : {process_faults(), network_faults(), disk_faults(), kv_disk_kinds()})
    if (in_percent_of_seeds(16)) leave_out_kinds(kinds);
  if (in_percent_of_seeds(25)) leave_out_section(drawn, asked, "limits");
  if (in_percent_of_seeds(65)) leave_out_section(drawn, asked, "operations");
  if (in_percent_of_seeds(14))  // nearly all that ends processes
    for (const std::span<const FaultKind> kinds : {process_faults(), ambush_faults(), disk_faults(), kv_disk_kinds()})
      leave_out_kinds(kinds);
  if (in_percent_of_seeds(35)) leave_out_section(drawn, asked, "storage");
}

// Keeps the load of a run of up to 40 s between 20 and 300 operations per second. A short run also gets fewer faults;
// otherwise its cluster would hardly ever be up.
void fit_to_duration(Options& drawn, const Options& asked, const Fate& fate) {
  const int64_t ms = std::min(drawn[WorldOption::duration], kDuration.to);
  if (!asked.asked(KvOption::operations))
    drawn.fix(KvOption::operations, std::clamp(drawn[KvOption::operations], ms / 50, ms * 3 / 10));
  if (asked.asked(WorldOption::duration)) return;
  const int64_t percent = std::min<int64_t>(20 + ms / 300, 100);
  for (const FaultKind& kind : kv_fault_kinds()) {
    if (kind.count.section != "faults" || asked.asked(kind.count.name)) continue;
    const auto rounding = static_cast<int64_t>(fate.between(0, 99, Choice::kSwarm, kind.number, 4));
    drawn.fix(kind.count.name, (drawn[kind.count.name] * percent + rounding) / 100);
  }
}

// Silent rollback excludes operations and wiped disks, so it is no feature of the schedule. Seeds that have power
// losses, and neither of those, get old copies, unless the user has chosen something that concerns them.
void add_old_copies(Options& drawn, const Options& asked) {
  const bool has_operations = std::ranges::any_of(kv_fault_kinds(), [&](const FaultKind& kind) {
    return kind.count.section == "operations" && (drawn[kind.count.name] > 0 || asked.asked(kind.count.name));
  });
  const bool may_split = asked.asked(KvOption::split_above) ||
                         drawn[KvOption::split_writes] != drawn.spec(KvOption::split_writes).benign();
  if (has_operations || may_split || drawn["wipes"] > 0 || drawn["power_losses"] == 0) return;
  for (const char* name : {"old_copies", "tail_rots", "regime", "limit", "previous_release"})
    if (asked.asked(name)) return;
  drawn.fix("old_copies", 3);
}

// Decides which faults, operations and small limits a seed has.
void choose_features(Options& drawn, const Options& asked, const Fate& fate) {
  leave_out_families(drawn, asked, fate);
  fit_to_duration(drawn, asked, fate);
  schedule_features(drawn, asked, fate);
  add_old_copies(drawn, asked);
  // With five nodes, nearly all are neighbours for good, so no connection would be closed as unused.
  if (drawn[KvOption::link_all_up_to] == 1 && drawn["neighbour_kept"] <= 2000 && drawn[KvOption::nodes] == 5 &&
      !asked.asked(KvOption::nodes))
    drawn.fix(KvOption::nodes, 7);
  // A transfer can break off within a file only if the file has several chunks.
  if (drawn["transfer_faults"] > 1 && !asked.asked(KvOption::snapshot_chunk))
    drawn.fix(KvOption::snapshot_chunk, drawn.spec(KvOption::snapshot_chunk).from);
  // The limit of silent rollback is stated for fixed groups.
  const bool rolls_back =
      std::ranges::any_of(kv_rollback_kinds(), [&](const FaultKind& kind) { return drawn[kind.count.name] > 0; });
  if (rolls_back || asked.range("splits").to == 0) leave_out(drawn, asked, drawn.spec(KvOption::split_writes));
  if (rolls_back || drawn[KvOption::nodes] < 3) leave_out_section(drawn, asked, "operations");
}

Result<void> reconcile(Options& drawn, const Options& asked, const Fate& fate) {
  reconcile_world(drawn, asked, fate);
  // An odd number of nodes: an even one has no larger minority.
  if (!asked.given(KvOption::nodes) && drawn[KvOption::nodes] < asked.range(KvOption::nodes).to)
    drawn.fix(KvOption::nodes, drawn[KvOption::nodes] | 1);
  choose_features(drawn, asked, fate);
  TRY(fit_options(drawn, asked));
  // A damaged disk may be lost for good, so in the recoverable regime a majority must have disks that are never
  // damaged.
  const KvOption fewest = drawn[KvOption::nodes] < 3 ? KvOption::nodes : KvOption::copies;
  const bool minority = drawn[fewest] >= 3;
  const bool recoverable = !may_damage_any_disk(drawn);
  for (const FaultKind& kind : kv_fault_kinds()) {
    const std::string_view damage = kind.count.name;
    if (!kind.damages_disk || minority || drawn[damage] == 0 || (!recoverable && asked.asked(damage))) continue;
    if (asked.given(damage) && recoverable)
      return fail(
          ErrorCode::kInvalid,
          fmt::format("{} = {} leaves no replica that {} = {} may damage: use {} = 3 or more, or regime = unrestricted",
                      drawn.spec(fewest).name, drawn[fewest], damage, drawn[damage], drawn.spec(fewest).name));
    if (!asked.given(damage)) drawn.fix(damage, 0);
  }
  return {};
}

}  // namespace

const std::vector<const OptionSpec*>& kv_features() {
  static const std::vector<const OptionSpec*> kFeatures = [] {
    std::vector<const OptionSpec*> features;
    for (size_t i = 0; i < kv_option_table().size(); ++i) {
      const OptionSpec& spec = kv_option_table()[i];
      if (spec.to > 0 && (spec.spread == Spread::kSeldom || spec.section == "storage" || counts_faults(spec)))
        features.push_back(&spec);
    }
    return features;
  }();
  return kFeatures;
}

void schedule_features(Options& drawn, const Options& asked, const Fate& fate) {
  if (!is_scheduled(fate.number())) return;
  for (const OptionSpec* feature : kv_features()) {
    if (asked.asked(feature->name)) continue;
    if (!is_on_line(xxh3(feature->name), fate.number())) {
      if (feature->spread == Spread::kSeldom) drawn.fix(feature->name, feature->benign());
    } else if (drawn[feature->name] == feature->benign()) {
      drawn.fix(feature->name, present_value(*feature, fate));
    }
  }
}

OptionTable make_kv_option_table(OptionTable::Reconcile reconcile) {
  OptionTable table({specs_of(KvOption{}), kv_limit_specs(), specs_of(WorldOption{})}, std::move(reconcile));
  table.replace(kDuration);
  table.replace(kWorkTime);
  add_options(table, kv_fault_kinds());
  return table;
}

const OptionTable& kv_option_table() {
  static const OptionTable kTable = make_kv_option_table(reconcile);
  return kTable;
}

FaultTargets fault_targets(const Options& options, uint64_t damageable) {
  return {.servers = static_cast<uint32_t>(options[KvOption::nodes] + options["joins"]),
          .clients = static_cast<uint32_t>(options[KvOption::clients]),
          .damageable = damageable,
          .until = options[WorldOption::duration] * kMillisecond,
          .slowest_clock = slowest_clock(options),
          .triggers = kv_triggers()};
}

Result<Plan> make_plan(const Fate& fate, const Options& options, const PlanEdits& edits) {
  Plan plan;
  const auto nodes = static_cast<uint64_t>(options[KvOption::nodes] + options["joins"]);
  // So few machines that no group can have a majority of its replicas on them.
  const int64_t copies = std::min(options[KvOption::nodes], options[KvOption::copies]);
  for (uint64_t i = 0; i < static_cast<uint64_t>(copies - 1) / 2; ++i)
    plan.damageable |= uint64_t{1} << fate.between(1, nodes, Choice::kPlan, 1, i);
  if (may_damage_any_disk(options)) plan.damageable = ((uint64_t{1} << nodes) - 1) << 1;
  plan.faults = TRY(plan_faults(kv_fault_kinds(), fate, options, fault_targets(options, plan.damageable), edits));

  plan.clients = TRY(plan_clients(fate, options, edits));
  return plan;
}

}  // namespace mneme::sim
