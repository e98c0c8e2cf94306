#include "sim/guest/system/scenario_runs.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glob.h>

#include <algorithm>

#include "sim/faults/long_outage.h"
#include "sim/guest/schedule/stall_plan.h"
#include "sim/guest/system/guests.h"
#include "sim/guest/system/preparation.h"

namespace mneme::sim::guest {

namespace {

constexpr OptionSpec kGuestOptions[] = {
    {"workload", "rate", "", 1, 100'000, 50, 50, "operations per second, of all clients with a protocol together"},
    {"workload", "keys", "", 1, 100'000, 3, 8, "keys that these clients share"},
    {"workload", "timeout", "ms", 1, 600'000, 2000, 2000, "time after which these clients give up an operation"},
    {"workload", "test_commands", "", 1, 100'000, 10, 30, "drivers of a test template that a run starts, at most"},
    {"network", "udp_loss", "ppm", 0, 1'000'000, 0, 20'000, "datagrams between machines that are lost"},
    {"network", "udp_duplication", "ppm", 0, 1'000'000, 0, 20'000, "datagrams that arrive twice"},
    {"network", "udp_reordering", "ppm", 0, 1'000'000, 0, 50'000, "datagrams that later ones may overtake"},
    kLongOutage,
    {"workload", "every_fault", "false|true", 0, 1, 1, 1, "a fault whose draws do not fit is drawn again"},
    {"properties", "servers_survive", "false|true", 0, 1, 1, 1,
     "a run may pass with no check but that servers stay up"},
    {"properties", "settle", "ms", 0, 600'000, 0, 0, "time from the end of the clients to the last checks"},
    {"properties", "setup_timeout", "ms", 1, 3'600'000, 60'000, 60'000, "limit of each step of the setup"},
    {"properties", "extra_syncs", "", 0, 100'000, 2000, 2000, "syncs whose time is added to both timeouts"},
    {"properties", "recovery", "ms", 0, 600'000, 10'000, 10'000, "time after a fault in which a server may end"},
    {"disk", "first_start", "exposed|settled|once", 0, 2, 0, 0,
     "its files can be lost; are durable; are also kept for all seeds"},
    {"threads", "call_stalls", "ppm", 0, 1'000'000, 0, 30'000, kAboutStalls},
    {"threads", "longest_stall", "ms", 1, 600'000, 2, 200, kAboutLongestStall, Spread::kMagnitudes},
    {"threads", "code_stalls", "percent", 0, 100, 1, 30, kAboutCodeStalls, Spread::kSeldom, 0},
    {"threads", "processors", "", 1, 32, 1, 2, kAboutProcessors},
    {"faults", "power_losses", "", 0, 0, 0, 0, "not listed in the scenario"},  // only without Scenario::loses_power
};

// `sign`: as in Scenario::needs.
bool is_installed(const std::string& sign) {
  std::string folders(kDefaultPath);
  std::ranges::replace(folders, ':', ',');
  const std::string pattern = sign.starts_with('/') ? sign : fmt::format("{{{}}}/{}", folders, sign);
  glob_t paths{};
  const bool found = ::glob(pattern.c_str(), GLOB_BRACE | GLOB_NOSORT, nullptr, &paths) == 0;
  ::globfree(&paths);
  return found;
}

Result<void> check_packages(const Scenario& scenario) {
  std::vector<std::string_view> packages, signs;
  for (const auto& [package, sign] : scenario.needs) {
    if (is_installed(sign)) continue;
    packages.push_back(package);
    signs.push_back(sign);
  }
  if (packages.empty()) return {};
  return fail(ErrorCode::kUnsupported, fmt::format("this scenario needs {}; on Debian, run `apt install {}`",
                                                   fmt::join(signs, " and "), fmt::join(packages, " ")));
}

// The runs of one scenario.
class ScenarioRuns {
 public:
  explicit ScenarioRuns(Scenario scenario)
      : scenario_(std::move(scenario)),
        first_start_(first_start_of(scenario_)),
        preparation_(kind_of([this] { return make_preparation(scenario_, disks_, trouble_, start_calls_); })),
        guests_(kind_of([this] { return make_guests(scenario_, disks_, trouble_, start_calls_); })) {}
  ScenarioRuns(const ScenarioRuns&) = delete;

  const SystemKind& kind() const { return guests_; }

  Result<RunResult> run(const Recipe& recipe, const RunHooks& hooks) {
    TRY(check_packages(scenario_));
    if (needs_preparation(scenario_)) {
      Result<RunResult> prepared;
      // A preparation that fails takes the place of the run, so that `replay` shows its trace.
      if (!disks_.fill_once([&] { prepared = prepare(recipe, {}); }))
        return hooks.recorder || hooks.begins ? prepare(recipe, hooks) : prepared;
    }
    if (first_start_ &&
        TRY(recipe.options.expand(Fate(recipe.seed)))["first_start"] == std::to_underlying(FirstStart::kOnce))
      disks_.fill_once([&] { start_once(recipe); });
    return run(guests_, recipe, hooks);
  }

 private:
  SystemKind kind_of(std::function<std::unique_ptr<System>()> make) const {
    const auto options = std::span(kGuestOptions).first(std::size(kGuestOptions) - (scenario_.loses_power ? 1 : 0));
    SystemKind kind = sim::system_of(std::string(kSystemName), scenario_.what, options, std::move(make));
    kind.has_guests = true;
    return kind;
  }

  Result<RunResult> run(const SystemKind& kind, const Recipe& recipe, const RunHooks& hooks) {
    trouble_.reset();
    const Result<RunResult> result = kind.run(recipe, hooks);
    return trouble_ ? result_after(*trouble_) : result;
  }

  // If the first start fails, or the services do not start again with its disks, or not much faster, no disks are
  // stored. Each run then makes its own first start.
  void start_once(const Recipe& asked) {
    const std::string path = fmt::format("{}-{}", scenario_.kept_disks, asked.options.range("setup_timeout").to);
    if (!scenario_.kept_disks.empty() && disks_.load(path)) return;
    PreparedDisks made;
    const auto passes = [&](const auto& make) {
      const Result<RunResult> result =
          run_calmly(kind_of([&] { return make(*first_start_, made, trouble_, start_calls_); }), asked, {});
      return result && result->verdict == RunVerdict::kPassed;
    };
    if (passes(make_preparation) && made.is_filled()) {
      const uint64_t first = start_calls_;
      if (pays_to_keep(first, 0) && passes(make_guests) && pays_to_keep(first, start_calls_)) disks_.copy(made);
    }
    if (!disks_.is_filled()) (void)disks_.store({}, {});
    if (!trouble_ && !scenario_.kept_disks.empty()) disks_.save(path);
  }

  Result<RunResult> prepare(const Recipe& asked, const RunHooks& hooks) {
    return run_calmly(preparation_, asked, hooks);
  }

  // Takes only the time limit from `asked`, so the disks are the same for all recipes.
  Result<RunResult> run_calmly(const SystemKind& kind, const Recipe& asked, const RunHooks& hooks) {
    Recipe calm = kind.recipe();
    const OptionTable& table = *kind.options;
    for (size_t i = 0; i < table.size(); ++i) calm.options.fix(table[i].name, table[i].benign());
    calm.options.fix("setup_timeout", asked.options.range("setup_timeout").to);
    calm.options.fix("first_start", std::to_underlying(FirstStart::kOnce));
    calm.edits.end = 0;
    return run(kind, calm, hooks);
  }

  const Scenario scenario_;
  const std::optional<Scenario> first_start_;
  PreparedDisks disks_;
  std::optional<Error> trouble_;  // see Launcher
  uint64_t start_calls_ = 0;      // of the newest run; see make_guests()
  const SystemKind preparation_;
  const SystemKind guests_;
};

}  // namespace

Result<RunResult> result_after(const Error& trouble) {
  if (trouble.code != ErrorCode::kTimeout) return std::unexpected(trouble);
  return RunResult{.verdict = RunVerdict::kInconclusive, .property = "CPU time", .summary = trouble.message};
}

SystemKind system_of(Scenario scenario) {
  const auto runs = std::make_shared<ScenarioRuns>(std::move(scenario));
  SystemKind kind = runs->kind();
  kind.run = [runs](const Recipe& recipe, const RunHooks& hooks) { return runs->run(recipe, hooks); };
  return kind;
}

}  // namespace mneme::sim::guest
