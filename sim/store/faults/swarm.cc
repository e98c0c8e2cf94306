#include "sim/store/faults/swarm.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "sim/store/faults/faults.h"
#include "sim/store/plan/timeouts.h"

namespace mneme::sim {

namespace {

constexpr uint64_t kPlanePoints = kSeedsPerRound / 2;
// Each of 1 to 12 is the difference of two of these, modulo 13. So the 13 rotations of this set are the lines.
constexpr std::array<uint64_t, 4> kFirstLine{0, 1, 3, 9};

// Selects one of each two seeds. Not always the even one, because sweeps may divide their seeds by remainders.
bool is_scheduled(uint64_t seed) { return seed % 2 == mix(seed / 2) % 2; }

bool is_on_line(uint64_t feature, uint64_t seed) {
  const uint64_t point = mix(fold(feature, seed / kSeedsPerRound)) % kPlanePoints;
  return std::ranges::count(kFirstLine, (point + seed / 2) % kPlanePoints) > 0;
}

const FaultKind* kind_counted_by(const OptionSpec& spec, std::span<const FaultKind> kinds = kv_fault_kinds()) {
  const auto kind = std::ranges::find(kinds, spec.name, [](const FaultKind& one) { return one.count.name; });
  return kind == kinds.end() ? nullptr : &*kind;
}

// For an option that changes much of a run: the percent of the seeds that have it. None depends on another.
std::optional<uint32_t> share_of(const OptionSpec& spec) {
  constexpr std::pair<std::string_view, uint32_t> kShares[] = {
      {"applications", 85}, {"backups", 35},         {"reshards", 16}, {"max_data", 16},
      {"regime", 12},       {"previous_release", 8}, {"memory", 6}};
  for (const auto& [name, percent] : kShares)
    if (name == spec.name) return percent;
  return std::nullopt;
}

bool is_feature(const OptionSpec& spec) {
  return spec.to > 0 && !share_of(spec) &&
         (spec.spread == Spread::kSeldom || spec.section == "storage" || kind_counted_by(spec));
}

bool is_limit(const OptionSpec& spec) { return spec.section == "limits" || spec.section == "storage"; }

// The options of the world that the store draws differently.
constexpr OptionSpec kOwnRanges[] = {
    // Many short runs try many options, and a few long ones build up state.
    {"workload", "duration", "ms", 100, 86'400'000, 4000, 24'000,
     "virtual time until faults end and everything is healed", Spread::kMagnitudes, 30'000},
    // A slower link could hardly carry the heartbeats.
    {"network", "bandwidth", "KiB", 0, 10'000'000, 256, 20'000,
     "bandwidth of a link in each direction, per second; 0: no limit", Spread::kSeldom, 0},
    {"schedule", "rarely", "ppm", 0, 1'000'000, 0, 1'000'000, "share of BUGGIFY sites that are enabled"},
    // Cases of releases without this option list no value. If they have a written plan, their work takes no time.
    {"schedule", "work_time", "percent", 0, 1'000'000, 100, 100,
     "share of its reported work for which a server is busy", Spread::kEven, 0},
};

// Gives each option that the user has left open its value, in one pass. See value_of().
class Swarm {
 public:
  // `drawn` has an independent draw from the range of each option. The other two arguments outlive this object.
  Swarm(Options drawn, const Options& asked, const Fate& fate) : drawn_(std::move(drawn)), asked_(asked), fate_(fate) {}

  int64_t value_of(const OptionSpec& spec) const {
    const int64_t drawn = drawn_[spec.name];
    if (const std::optional<int64_t> implied = asked_.given(spec.name) ? drawn : implied_value(spec)) return *implied;
    if (asked_.asked(spec.name)) return drawn;
    if (is_excluded(spec)) return spec.benign();
    const int64_t own = is_left_out(spec) ? spec.benign() : spec.section == "faults" ? for_duration(spec) : drawn;
    if (!is_scheduled_ || !is_feature(spec)) return own;
    if (!is_on_line(xxh3(spec.name), fate_.number())) return spec.spread == Spread::kSeldom ? spec.benign() : own;
    return own != spec.benign() ? own : present_value(spec);
  }

 private:
  int64_t value(std::string_view name) const { return value_of(drawn_.spec(name)); }
  bool in_percent_of_seeds(uint32_t percent, std::string_view what) const {
    return fate_.chance(percent * 10'000, Choice::kSwarm, xxh3(what), 5);
  }
  bool asks_for(std::span<const FaultKind> kinds) const {
    return std::ranges::any_of(kinds, [&](const FaultKind& kind) { return asks_for(kind.count); });
  }
  bool asks_for(const OptionSpec& spec) const { return asked_.asked(spec.name) && drawn_[spec.name] != spec.benign(); }

  bool asks_for_damage() const {
    return std::ranges::any_of(kv_fault_kinds(),
                               [&](const FaultKind& kind) { return kind.damages_disk && asks_for(kind.count); });
  }

  // The schedule exists to combine small limits, so its seeds are tight runs and not timed ones.
  bool draws_timed() const {
    if (asked_.asked(KvOption::timed)) return is_timed(drawn_);
    if (asks_for(lasting_faults())) return true;
    for (size_t at = 0; at < asked_.table().size(); ++at)
      if (is_limit(asked_.table()[at]) && asks_for(asked_.table()[at])) return false;
    if (asked_.asked(WorldOption::heal_timeout)) return true;  // The user is interested in timing.
    return !is_scheduled(fate_.number()) && in_percent_of_seeds(45, "timed");
  }

  // Whether disks are replaced by old copies, although the user has chosen nothing that concerns silent rollback.
  bool draws_old_copies() const {
    for (size_t at = 0; at < asked_.table().size(); ++at)
      if (const OptionSpec& spec = asked_.table()[at]; asked_.asked(spec.name) && contradicts_rollback(spec))
        return false;
    return !asks_for(kv_rollback_kinds()) && !is_scheduled_ && in_percent_of_seeds(12, "old_copies");
  }

  // The limit of silent rollback is stated for fixed groups whose other disks are intact.
  static bool contradicts_rollback(const OptionSpec& spec) {
    constexpr std::string_view kNames[] = {"wipes",  "split_above", "split_writes",
                                           "regime", "limit",       "previous_release"};
    return spec.section == "operations" || std::ranges::count(kNames, spec.name) > 0;
  }

  // A damaged disk may be lost for good, so in the recoverable regime a majority must have disks that are never
  // damaged.
  bool has_minority() const { return value("nodes") >= 3 && value("copies") >= 3; }

  // Returns a value only for the few options that follow from others.
  std::optional<int64_t> implied_value(const OptionSpec& spec) const {
    const std::string_view name = spec.name;
    const int64_t drawn = drawn_[name];
    const FaultKind* fault = kind_counted_by(spec);
    if (fault && fault->damages_disk && !has_minority() && !(asked_.asked(name) && value("regime") != 0)) return 0;
    if (name == "retrying") return std::min(drawn, 100 - drawn_[KvOption::sessions]);
    if (name == "sessions" && asked_.given(KvOption::retrying))
      return std::min(drawn, 100 - drawn_[KvOption::retrying]);
    // An even number of nodes has no larger minority. Among five, nearly all are neighbours for good, so no connection
    // would be closed as unused.
    if (name == "nodes") {
      const int64_t odd = std::min(drawn | 1, asked_.range(name).to);
      return !asked_.asked(name) && odd == 5 && value("link_all_up_to") == 1 && value("neighbour_kept") <= 2000 ? 7
                                                                                                                : odd;
    }
    if (asked_.asked(name)) return std::nullopt;
    if (name == "timed") return is_timed_;
    if (name == "calm") return is_timed_ && in_percent_of_seeds(50, name) ? drawn : 0;  // for judging the service
    if (name == "old_copies" && has_old_copies_) return 3;
    if (name == "upgrades") return asked_.asked(KvOption::previous_release) ? 0 : value("previous_release");
    if (name == "operations")
      return std::clamp(drawn, duration_ms() / 50, duration_ms() * 3 / 10);  // 20 to 300 a second
    if ((name == "max_append" || name == "max_inflight") && is_timed_) return spec.to;
    // A transfer can break off within a file only if the file has several chunks.
    if (name == "snapshot_chunk" && !is_timed_ && value("transfer_faults") > 1) return spec.from;
    return std::nullopt;
  }

  // Whether this seed cannot have the option.
  bool is_excluded(const OptionSpec& spec) const {
    return (is_timed_ && is_limit(spec)) || (rolls_back_ && contradicts_rollback(spec)) ||
           (spec.section == "operations" && value("nodes") < 3) || (spec.name == "copies" && asks_for_damage()) ||
           (spec.name == "split_writes" && asked_.range("splits").to == 0) ||
           (spec.name == "max_data" && asked_.range(KvOption::transcripts).to > 0);
  }

  // Swarm testing by whole families. Without crashes, for example, a process lives long enough for a leak to show.
  bool is_left_out(const OptionSpec& spec) const {
    if (const std::optional<uint32_t> share = share_of(spec)) return !in_percent_of_seeds(*share, spec.name);
    if (is_limit(spec) || spec.section == "operations") return in_percent_of_seeds(15, spec.section);
    const auto is_among = [&](std::span<const FaultKind> kinds) {
      const FaultKind* kind = kind_counted_by(spec, kinds);
      return kind && kind->is_planned();
    };
    for (const std::span<const FaultKind> kinds : {process_faults(), network_faults(), disk_faults(), kv_disk_kinds()})
      if (is_among(kinds) && in_percent_of_seeds(16, kinds.front().count.name)) return true;
    const bool ends_processes =
        is_among(process_faults()) || is_among(ambush_faults()) || is_among(disk_faults()) || is_among(kv_disk_kinds());
    return ends_processes && in_percent_of_seeds(14, "lasting processes");
  }

  int64_t duration_ms() const { return std::min(drawn_[WorldOption::duration], drawn_.spec("duration").to); }

  // A short run gets fewer faults; otherwise its cluster would hardly ever be up. So do some others, in which more
  // operations overlap. Now and then one kind comes as a storm. Resets stop no service, and so are never thinned out.
  int64_t for_duration(const OptionSpec& spec) const {
    const FaultKind* kind = kind_counted_by(spec);
    if (!kind || !kind->is_planned() || spec.name == "resets") return drawn_[spec.name];
    int64_t percent = asked_.asked(WorldOption::duration) ? 100 : std::min<int64_t>(20 + duration_ms() / 300, 100);
    if (in_percent_of_seeds(30, "few faults")) percent /= 4;
    if (!kind->damages_disk && in_percent_of_seeds(5, spec.name)) percent = 300;
    const auto rounding = static_cast<int64_t>(fate_.between(0, 99, Choice::kSwarm, kind->number, 4));
    return std::min((drawn_[spec.name] * percent + rounding) / 100, spec.highest);
  }

  int64_t present_value(const OptionSpec& spec) const {
    if (kind_counted_by(spec)) return 1;
    const auto value = static_cast<int64_t>(fate_.magnitude(
        static_cast<uint64_t>(spec.from), static_cast<uint64_t>(spec.to), Choice::kSwarm, xxh3(spec.name)));
    return value != spec.benign() ? value : spec.from;
  }

  const Options drawn_;
  const Options& asked_;
  const Fate& fate_;
  const bool is_scheduled_ = is_scheduled(fate_.number());
  const bool is_timed_ = draws_timed();
  const bool has_old_copies_ = draws_old_copies();
  const bool rolls_back_ = has_old_copies_ || asks_for(kv_rollback_kinds());
};

Result<void> check_damage(const Options& options) {
  const KvOption fewest = options[KvOption::nodes] < 3 ? KvOption::nodes : KvOption::copies;
  if (options[fewest] >= 3 || may_damage_any_disk(options)) return {};
  for (const FaultKind& kind : kv_fault_kinds())
    if (const std::string_view damage = kind.count.name; kind.damages_disk && options[damage] != 0)
      return fail(
          ErrorCode::kInvalid,
          fmt::format("{} = {} leaves no replica that {} = {} may damage: use {} = 3 or more, or regime = unrestricted",
                      options.spec(fewest).name, options[fewest], damage, options[damage], options.spec(fewest).name));
  return {};
}

Result<void> reconcile(Options& drawn, const Options& asked, const Fate& fate) {
  reconcile_world(drawn, asked, fate);
  const Swarm swarm(drawn, asked, fate);
  const OptionTable& table = kv_option_table();  // `drawn` may have further options
  for (size_t at = 0; at < table.size(); ++at) drawn.fix(table[at].name, swarm.value_of(table[at]));
  TRY(derive_timeouts(drawn, asked));
  TRY(check_options(drawn));
  return check_damage(drawn);
}

}  // namespace

const std::vector<const OptionSpec*>& kv_features() {
  static const std::vector<const OptionSpec*> kFeatures = [] {
    std::vector<const OptionSpec*> features;
    for (size_t i = 0; i < kv_option_table().size(); ++i)
      if (is_feature(kv_option_table()[i])) features.push_back(&kv_option_table()[i]);
    return features;
  }();
  return kFeatures;
}

OptionTable make_kv_option_table(OptionTable::Reconcile reconcile) {
  OptionTable table({specs_of(KvOption{}), kv_limit_specs(), specs_of(WorldOption{})}, std::move(reconcile));
  for (const OptionSpec& spec : kOwnRanges) table.replace(spec);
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
