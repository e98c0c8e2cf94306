#include "sim/guest/test/test_run.h"

#include <fmt/ranges.h>

#include <filesystem>

#include "core/base/text.h"
#include "sim/faults/fault.h"
#include "sim/guest/launch/launcher.h"
#include "sim/guest/sandbox/host_view.h"
#include "sim/guest/system/scenario_runs.h"

namespace mneme::sim::guest {

namespace {

constexpr OptionSpec kTestOptions[] = {
    {"threads", "call_stalls", "ppm", 0, 1'000'000, 10'000, 300'000, kAboutStalls, Spread::kMagnitudes},
    {"threads", "longest_stall", "ms", 1, 600'000, 8, 400, kAboutLongestStall, Spread::kMagnitudes},
    {"threads", "code_stalls", "percent", 0, 100, 5, 80, kAboutCodeStalls, Spread::kMagnitudes},
    {"threads", "processors", "", 1, 32, 2, 4, kAboutProcessors},
    {"threads", "before_midnight", "ms", 1, 86'400'000, 5, 30'000, "time from the start to a midnight in UTC",
     Spread::kMagnitudes},
    {"properties", "time_limit", "ms", 1, 86'400'000, 600'000, 600'000, "virtual time in which the command must end"},
    {"network", "udp_loss", "ppm", 0, 0, 0, 0, "unused: a test has one machine"},
    {"network", "udp_duplication", "ppm", 0, 0, 0, 0, "unused"},
    {"network", "udp_reordering", "ppm", 0, 0, 0, 0, "unused"},
};

Workplace workplace_of(const Test& test) {
  const auto without_links = [&](const std::string& path) {
    std::error_code ignored;
    return std::filesystem::weakly_canonical(std::filesystem::path(test.folder) / path, ignored).string();
  };
  Workplace workplace{.folder = without_links(".")};
  workplace.places = likely_places(workplace.folder, test.environment);
  for (const std::string& path : test.hidden) workplace.hidden.insert(without_links(path));
  return workplace;
}

constexpr std::string_view kPossible[] = {"failed_syncs", "full_disks", "slow_disks",   "hung_disks",
                                          "pauses",       "slow_cpus",  "clock_drifts", "clock_jumps"};

void rule_out_faults(RunControl& control) {
  for (const std::span<const FaultKind> family :
       {process_faults(), network_faults(), disk_faults(), clock_faults(), ambush_faults(), lasting_faults()})
    for (const FaultKind& kind : family)
      if (std::ranges::count(kPossible, kind.count.name) == 0)
        control.rule_out(kind.count.name,
                         fmt::format("a test has only the faults {}; a scenario of `mneme sim` has all",
                                     fmt::join(kPossible, ", ")));
}

class TestRun final : public System {
 public:
  TestRun(const Test& test, std::optional<Error>& trouble) : test_(test), trouble_(trouble) {}

  void build(Builder& b) override {
    launcher_.emplace(scenario_, b, trouble_);
    launcher_->stalls.has_other_machines = false;
    rule_out_faults(launcher_->control());
    launcher_->control().server(std::string(kTestSystemName), [this](Env& env, uint32_t) -> Result<void> {
      if (!has_ended_) run_command(env);
      for (;;) env.clock.sleep_for(env.scheduler, 1h);
    });
    b.clients("admin", 1, [this](Env& env, uint32_t) -> Result<void> {
      if (std::optional<Verdict> violation = wait_for_end(env)) launcher_->control().report(std::move(*violation));
      return {};
    });
  }

  Verdict judge() override {
    const Builder& builder = launcher_->builder();
    const bool lacks_error = builder.option("failed_syncs") + builder.option("full_disks") > 0 && disk_errors_ == 0;
    const bool has_faults =
        std::ranges::any_of(kPossible, [&](std::string_view kind) { return builder.option(kind) > 0; });
    if (!lacks_error && (!has_faults || was_struck_)) return Verdict::holds();
    return {RunVerdict::kInconclusive, "faults",
            fmt::format("{}; the command ran for {}, and --set duration=TIME says within which time faults strike",
                        lacks_error ? "no write or sync of the command has met a fault of the disk"
                                    : "no fault struck before the command ended",
                        format_seconds(ended_at_))};
  }
  std::string threads_of(uint32_t machine) const override { return launcher_->inspection.threads_of(machine); }
  GuestInspector* guests() const override { return launcher_->inspection.guests(); }

 private:
  static constexpr uint32_t kMachine = 1;

  // Starts the wall clock before the midnight after the next, so that no file seems to come from the future in any time
  // zone.
  void set_clocks(Machine& machine) const {
    const auto midnight = std::chrono::milliseconds((test_.date + std::chrono::days(2)).time_since_epoch());
    const int64_t start_ms = midnight.count() - launcher_->builder().option("before_midnight");
    machine.set_drift(0);
    machine.jump_wall(start_ms - kEpochMs - machine.options().wall_offset_ms);
  }

  void run_command(Env& env) {
    constexpr uint64_t kDescriptors = 4096;
    Machine& machine = launcher_->builder().own_machine();
    if (machine.boots() == 1) set_clocks(machine);
    Command command{.environment = test_.environment,
                    .descriptors = kDescriptors,
                    .arguments = test_.arguments,
                    .workplace = workplace_of(test_)};
    command.hooks.on_crash = [](const std::string&, int) {};  // a child may die on purpose, as in a death test
    const Exit exit = launcher_->run(env, std::move(command));
    has_ended_ = true;
    ended_at_ = launcher_->now();
    disk_errors_ = machine.disk().errors();
    was_struck_ = launcher_->control().faults_over_at().has_value();
    if (exit.code == 0) return;
    // Without the last line of output, which may differ between runs that fail in the same way.
    launcher_->control().report(Verdict::violated("test failed",
                                                  "the command has " + exit.text.substr(0, exit.text.find(':')),
                                                  launcher_->last_lines(kMachine, LastLines::kMaxLines)));
  }

  std::optional<Verdict> wait_for_end(Env& env) {
    constexpr WorldTime kQuiet = 2000 * kMillisecond;  // so that no data is on its way between sockets
    const WorldTime limit = launcher_->time_option("time_limit");
    uint64_t time_slices = 0;
    WorldTime active_at = 0;
    const auto is_deadlocked = [&] {
      Kernel* kernel = launcher_->inspection.kernel_of(kMachine);
      if (!kernel || kernel->time_slices() != time_slices) active_at = launcher_->now();
      if (kernel) time_slices = kernel->time_slices();
      return launcher_->now() - active_at >= kQuiet && kernel->is_deadlocked();
    };
    const bool is_over = launcher_->wait_until(env, [&] { return has_ended_ || is_deadlocked(); }, limit);
    if (has_ended_) return {};
    const std::string details = launcher_->last_lines_and_threads(kMachine);
    if (is_over) return Verdict::violated("deadlock", "all threads wait, and nothing can wake them", details);
    return Verdict::violated(
        "time limit",
        fmt::format("the command has not ended within {} of virtual time; --set time_limit=1h allows more",
                    format_seconds(limit)),
        details);
  }

  const Test& test_;
  std::optional<Error>& trouble_;
  const Scenario scenario_ = {};
  std::optional<Launcher> launcher_;  // needs the Builder
  bool has_ended_ = false;
  bool was_struck_ = false;  // True if a fault struck before the command ended.
  WorldTime ended_at_ = 0;
  uint64_t disk_errors_ = 0;  // The disk errors that the command has got.
};

}  // namespace

SystemKind system_of(Test test) {
  const auto trouble = std::make_shared<std::optional<Error>>();  // see Launcher
  SystemKind kind = sim::system_of(std::string(kTestSystemName), "a test command", kTestOptions,
                                   [test = std::make_shared<const Test>(std::move(test)), trouble] {
                                     return std::make_unique<TestRun>(*test, *trouble);
                                   });
  kind.has_guests = true;
  kind.run = [run = kind.run, trouble](const Recipe& recipe, const RunHooks& hooks) {
    trouble->reset();
    const Result<RunResult> result = run(recipe, hooks);
    return *trouble ? result_after(**trouble) : result;
  };
  return kind;
}

Options default_options_of_test(const SystemKind& system) {
  Options options(*system.options);
  for (size_t i = 0; i < system.options->size(); ++i) {
    const OptionSpec& spec = (*system.options)[i];
    if (spec.section != "threads" && spec.name != "sync_latency") options.fix(spec.name, spec.benign());
  }
  CHECK(options.set("latency", "1..50") && options.set("duration", "1s") && options.set("file_system", "ext4"));
  return options;
}

}  // namespace mneme::sim::guest
