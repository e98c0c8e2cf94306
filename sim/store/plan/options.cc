#include "sim/store/plan/options.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/faults/fault.h"
#include "sim/store/faults/faults.h"
#include "sim/store/plan/limits.h"
#include "sim/store/plan/pairs.h"

namespace mneme::sim {

namespace {

using enum Spread;

constexpr OptionSpec kSpecs[] = {
#define X(section, name, ...) {#section, #name, __VA_ARGS__},
    MNEME_KV_OPTIONS(X)
#undef X
};

// The store's runs differ more in length than those of other systems: many short ones try many options, and a few long
// ones build up state.
constexpr OptionSpec kDuration{
    "workload",  "duration", "ms",   100,
    86'400'000,  4000,       40'000, "virtual time until faults end and everything is healed",
    kMagnitudes, 30'000};

// Cases of releases without this option list no value. If they have a written plan, their work takes no time, as then.
constexpr OptionSpec kWorkTime{"schedule", "work_time",
                               "percent",  0,
                               1'000'000,  100,
                               100,        "share of its reported work for which a server is busy",
                               kEven,      0};

// An option that the user has set stays as it is.
void leave_out(Options& drawn, const Options& asked, const OptionSpec& spec) {
  if (!asked.asked(spec.name)) drawn.fix(spec.name, spec.benign());
}

void leave_out_section(Options& drawn, const Options& asked, std::string_view section) {
  for (size_t i = 0; i < drawn.table().size(); ++i)
    if (drawn.table()[i].section == section) leave_out(drawn, asked, drawn.table()[i]);
}

// Swarm testing by whole families. Without crashes, for example, a process lives long enough for a leak to show.
// The schedule (pairs.h) returns some faults to half of these seeds.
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
  // One large key would make a cluster that balances split fourteen times. Other clusters only plan such splits.
  if (drawn[KvOption::balance] == 0 && !asked.asked(KvOption::split_above) && drawn[KvOption::audit_limits] != 0)
    drawn.fix(KvOption::split_above, drawn.spec(KvOption::split_above).lowest);
  if (rolls_back || asked.range("splits").to == 0) leave_out(drawn, asked, drawn.spec(KvOption::split_writes));
  if (rolls_back || drawn[KvOption::nodes] < 3) leave_out_section(drawn, asked, "operations");
}

auto contradiction(std::string why) { return fail(ErrorCode::kInvalid, std::move(why)); }

// Leases are safe if no two clocks drift apart by more than nodes were told, so each clock keeps to half of that. If
// the user gives all three options, they stay as they are; this shows what happens to leases beyond their bound.
Result<void> bound_drift(Options& drawn, const Options& asked) {
  const int64_t needed = 2 * drawn["drift"];
  if (drawn[KvOption::leases] == 0 || needed <= drawn[KvOption::max_drift]) return {};
  if (!asked.given("drift")) {
    drawn.fix("drift", drawn[KvOption::max_drift] / 2);
  } else if (!asked.given(KvOption::max_drift) && needed <= drawn.spec(KvOption::max_drift).highest) {
    drawn.fix(KvOption::max_drift, needed);
  } else if (!asked.given(KvOption::leases)) {
    drawn.fix(KvOption::leases, 0);
  } else if (!asked.given(KvOption::max_drift)) {
    return contradiction(fmt::format(
        "leases = 1 is not safe with drift = {} ppm: use leases = 0, or set max_drift as well and expect violations",
        drawn["drift"]));
  }
  return {};
}

// If a drawn option contradicts a given one, the drawn one changes. If two given options contradict each other, the
// user is told.
Result<void> reconcile(Options& drawn, const Options& asked, const Fate& fate) {
  reconcile_world(drawn, asked, fate);
  // An odd number of nodes: an even one has no larger minority.
  if (!asked.given(KvOption::nodes) && drawn[KvOption::nodes] < asked.range(KvOption::nodes).to)
    drawn.fix(KvOption::nodes, drawn[KvOption::nodes] | 1);
  choose_features(drawn, asked, fate);
  // A reply waits for a sync on the slowest disk of a majority, and for the sync before it if one is under way.
  const int64_t slowest_sync =
      drawn[WorldOption::sync_latency] * (1 + drawn[WorldOption::sync_spread]) / 1000;  // ms, at least
  const int64_t round_trips = 20 * drawn[WorldOption::latency] / 1000;                  // ms
  // On a disk that blocks its node, a message also waits for the syncs of flushes, compaction and the map.
  const int64_t syncs = drawn[WorldOption::disk_blocks] != 0 ? 14 : 7;
  for (const char* timeout :
       {"request_timeout", "election_timeout", "client_timeout", "handshake_timeout", "join_timeout"})
    if (!asked.given(timeout))
      drawn.fix(timeout,
                std::min(std::max(drawn[timeout], syncs * slowest_sync + round_trips), drawn.spec(timeout).highest));
  // The syncs of a checkpoint stall a node whose disk blocks it, so not every few commands may cause one.
  if (drawn[WorldOption::disk_blocks] != 0 && !asked.given("unsaved_bytes"))
    drawn.fix("unsaved_bytes", std::max<int64_t>(drawn["unsaved_bytes"], 8192));
  if (drawn[WorldOption::disk_blocks] != 0 && !asked.given("least_share_bytes"))
    drawn.fix("least_share_bytes", std::max<int64_t>(drawn["least_share_bytes"], 8192));
  // The log may have to wait for all syncs of a new segment, so there are at most three.
  if (!asked.given("segment_fill_bytes"))
    drawn.fix("segment_fill_bytes", std::min(std::max(drawn["segment_fill_bytes"], drawn[KvOption::segment] * 400),
                                             drawn.spec("segment_fill_bytes").highest));
  // Each file of a merge takes four syncs, so a thousand tiny ones would not be done when the cluster must be at rest.
  if (!asked.given("file_bytes")) drawn.fix("file_bytes", std::max(drawn["file_bytes"], drawn[KvOption::bulk_keys]));
  if (drawn[KvOption::heartbeat] * 2 > drawn[KvOption::election_timeout]) {
    if (asked.given(KvOption::heartbeat) && asked.given(KvOption::election_timeout))
      return contradiction(fmt::format("heartbeat = {} ms must be at most half of election_timeout = {} ms",
                                       drawn[KvOption::heartbeat], drawn[KvOption::election_timeout]));
    if (asked.given(KvOption::heartbeat))
      drawn.fix(KvOption::election_timeout, drawn[KvOption::heartbeat] * 3);
    else
      drawn.fix(KvOption::heartbeat, std::max<int64_t>(drawn[KvOption::election_timeout] / 3, 5));
  }
  int64_t weights = 0;
  for (KvOption mix : {KvOption::mix_get, KvOption::mix_set, KvOption::mix_del, KvOption::mix_cas, KvOption::mix_incr,
                       KvOption::mix_append, KvOption::mix_expire, KvOption::mix_getset})
    weights += drawn[mix];
  if (weights == 0) return contradiction("the weights mix_* are all 0: there is no operation to choose from");
  if (drawn[KvOption::retrying] + drawn[KvOption::sessions] > 100) {
    if (asked.given(KvOption::retrying) && asked.given(KvOption::sessions))
      return contradiction(
          fmt::format("retrying = {} and sessions = {} are more than 100 percent of the clients together",
                      drawn[KvOption::retrying], drawn[KvOption::sessions]));
    if (asked.given(KvOption::retrying))
      drawn.fix(KvOption::sessions, 100 - drawn[KvOption::retrying]);
    else
      drawn.fix(KvOption::retrying, 100 - drawn[KvOption::sessions]);
  }
  // With little memory a node may refuse any command of a transaction or script, which those oracles do not allow for.
  if (drawn[KvOption::memory] != 0 && drawn[KvOption::applications] != 0) {
    if (asked.asked(KvOption::applications)) return contradiction("applications need memory = 0");
    drawn.fix(KvOption::applications, 0);
  }
  if (drawn[KvOption::costly] != 0 && (drawn[KvOption::memory] < 256 || drawn[KvOption::memory] > 32'768))
    return contradiction("costly needs memory from 256 KiB to 32 MiB");
  // Nor does the model of the data types, which also needs all commands from the start.
  if ((drawn[KvOption::memory] != 0 || drawn[KvOption::previous_release] != 0) && drawn[KvOption::data_types] != 0) {
    if (asked.asked(KvOption::data_types)) return contradiction("data_types needs memory = 0 and previous_release = 0");
    drawn.fix(KvOption::data_types, 0);
  }
  // A slower link could hardly carry the heartbeats, or a large value would take longer than the client's timeout. The
  // value passes two links and shares them with other traffic.
  if (!asked.given(WorldOption::bandwidth) && drawn[WorldOption::bandwidth] > 0) {
    const int64_t largest = drawn[KvOption::value_bytes] * (drawn[KvOption::large_values] > 0 ? 100 : 1);  // bytes
    const int64_t usable = 8 * largest * 1000 / 1024 / drawn[KvOption::client_timeout];  // KiB per second
    drawn.fix(WorldOption::bandwidth, std::max({drawn[WorldOption::bandwidth], int64_t{256},
                                                std::min(usable, drawn.spec(WorldOption::bandwidth).highest)}));
  }
  // A chunk of a snapshot must arrive, and the file must be synced, before the transfer is given up.
  const int64_t bandwidth = drawn[WorldOption::bandwidth];
  const int64_t chunk_ms =
      (bandwidth == 0 ? 0 : drawn[KvOption::snapshot_chunk] / bandwidth) + 7 * slowest_sync + round_trips;
  if (!asked.given("snapshot_timeout") && drawn["snapshot_timeout"] < 4 * chunk_ms)
    drawn.fix("snapshot_timeout", drawn.spec("snapshot_timeout").highest);
  if (!asked.given(KvOption::tick))
    drawn.fix(KvOption::tick, std::min(drawn[KvOption::tick], drawn[KvOption::heartbeat] * 250));
  TRY(bound_drift(drawn, asked));
  // A damaged disk may be lost for good, so in the recoverable regime a majority must have disks that are never
  // damaged.
  const KvOption fewest = drawn[KvOption::nodes] < 3 ? KvOption::nodes : KvOption::copies;
  const bool minority = drawn[fewest] >= 3;
  const bool recoverable = drawn[KvOption::regime] == static_cast<int64_t>(Regime::kRecoverable);
  for (const FaultKind& kind : kv_fault_kinds()) {
    const std::string_view damage = kind.count.name;
    if (!kind.damages_disk || minority || drawn[damage] == 0 || (!recoverable && asked.asked(damage))) continue;
    if (asked.given(damage) && recoverable)
      return contradiction(
          fmt::format("{} = {} leaves no replica that {} = {} may damage: use {} = 3 or more, or regime = unrestricted",
                      drawn.spec(fewest).name, drawn[fewest], damage, drawn[damage], drawn.spec(fewest).name));
    if (!asked.given(damage)) drawn.fix(damage, 0);
  }
  return {};
}

}  // namespace

std::span<const OptionSpec> specs_of(KvOption) { return kSpecs; }

const OptionTable& kv_option_table() {
  static const OptionTable kTable = [] {
    OptionTable table({specs_of(KvOption{}), kv_limit_specs(), specs_of(WorldOption{})}, reconcile);
    table.replace(kDuration);
    table.replace(kWorkTime);
    add_options(table, kv_fault_kinds());
    table.add_former_name("delusions", "isolations_with_slow_clock");
    table.add_former_name("exiles", "isolations_until_checkpoint");
    return table;
  }();
  return kTable;
}

int32_t slowest_clock(const Options& options) {
  return options[KvOption::leases] != 0 ? -static_cast<int32_t>(options["drift"]) : -1'000'000;
}

}  // namespace mneme::sim
