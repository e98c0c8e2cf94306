// mneme sim: simulates a scenario for many seeds, each in its own process, and reports the failures.
//
// seed_choice.h chooses the seeds, seed_lanes.h runs them, and seed_report.h collects and prints the outcomes. Each
// failure is saved as a case file, which `mneme replay` runs again.
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <optional>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/process.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/corpus.h"
#include "cmd/sim/disks/crash_search.h"
#include "cmd/sim/divergence.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/merge.h"
#include "cmd/sim/seed_lanes.h"
#include "cmd/sim/seed_report.h"

namespace mneme::cmd {

namespace {

// Returns LanePlan::run for runs of one recipe, whose numbers are their seeds.
std::function<Case(uint64_t)> run_of_seed(const sim::Recipe& recipe, bool black_box_only) {
  return [recipe, black_box_only](uint64_t seed) {
    Case c{.recipe = recipe, .black_box_only = black_box_only};
    c.recipe.seed = seed;
    return c;
  };
}

LanePlan plan_lanes(const SimFlags& flags, const sim::Recipe& recipe, const SeedRange& seeds) {
  LanePlan plan{.run = run_of_seed(recipe, flags.black_box_only), .first = seeds.first, .last = seeds.last};
  const unsigned jobs = flags.jobs ? flags.jobs : usable_cores();
  plan.lanes = static_cast<unsigned>(std::min<uint64_t>(flags.verify ? std::max(1u, jobs / 2) : jobs, seeds.count()));
  plan.energy = flags.branch;
  plan.verify = flags.verify;
  plan.worker_arguments = {recipe.scenario, "--branch", std::to_string(flags.branch)};
  if (!recipe.system->definition.empty()) plan.worker_arguments.push_back("--test=" + recipe.system->definition);
  if (flags.black_box_only) plan.worker_arguments.push_back("--black-box-only");
  for (const std::string& setting : flags.settings)
    plan.worker_arguments.insert(plan.worker_arguments.end(), {"--set", setting});
  return plan;
}

int run_sim(const SimFlags& flags, const Harness& harness) {
  if (!flags.merge.empty()) return merge_results(flags.merge, flags.json, flags.github, flags.junit);
  const auto recipe = make_recipe(harness, flags.scenario, flags.settings);
  if (!recipe) return complain(kUsage, recipe.error().message);
  if (flags.crash_points) return search_crash_points(flags, *recipe);
  return run_seeds(flags, *recipe, harness);
}

// Adds `sim-lane`, which --help does not show: with --verify, run_lanes() executes it in new processes for the second
// run of each seed.
void add_sim_lane(CLI::App& app, Run& run, const Harness& harness) {
  struct LaneFlags {
    uint64_t first = 1;
    uint64_t last = 1;
    unsigned lanes = 1;
    uint64_t energy = 0;
    unsigned lane = 0;
    std::string scenario;
    std::string test;
    bool black_box_only = false;
    std::vector<std::string> settings;
  };
  auto lane = std::make_shared<LaneFlags>();
  CLI::App* worker = app.add_subcommand("sim-lane", "")->group("");
  worker->add_option("first", lane->first)->required();
  worker->add_option("last", lane->last)->required();
  worker->add_option("lanes", lane->lanes)->required();
  worker->add_option("lane", lane->lane)->required();
  worker->add_option("scenario", lane->scenario)->required();
  worker->add_option("--test", lane->test);
  worker->add_option("--branch", lane->energy);
  worker->add_flag("--black-box-only", lane->black_box_only);
  worker->add_option("--set", lane->settings)->take_all()->allow_extra_args(false);
  worker->callback([lane, &run, &harness] {
    run = [lane, &harness] {
      auto recipe = lane->test.empty() || !harness.load_test ? make_recipe(harness, lane->scenario, {})
                                                             : harness.load_test(lane->test);
      if (!recipe) return complain(kUsage, recipe.error().message);
      if (const auto set = apply_settings(recipe->options, lane->settings); !set)
        return complain(kUsage, set.error().message);
      const LanePlan plan{.run = run_of_seed(*recipe, lane->black_box_only),
                          .first = lane->first,
                          .last = lane->last,
                          .lanes = lane->lanes,
                          .energy = lane->energy};
      lane_main(plan, lane->lane, true, STDOUT_FILENO);
      return +kOk;
    };
  });
}

// Adds `sim-hashes`, which --help does not show: find_divergence() executes it in a new process for one of its two
// runs.
void add_sim_hashes(CLI::App& app, Run& run, const Harness& harness) {
  struct HashFlags {
    std::string case_path;
    std::string out;
  };
  auto hashes = std::make_shared<HashFlags>();
  CLI::App* hasher = app.add_subcommand("sim-hashes", "")->group("");
  hasher->add_option("case", hashes->case_path)->required();
  hasher->add_option("out", hashes->out)->required();
  hasher->callback([hashes, &run, &harness] {
    run = [hashes, &harness] {
      auto c = load_case(harness, hashes->case_path);
      if (!c) return complain(kUsage, c.error().message);
      return write_hashes(c->recipe, hashes->out);
    };
  });
}

}  // namespace

int run_seeds(const SimFlags& flags, const sim::Recipe& recipe, const Harness& harness) {
  if (flags.branch > 0 && recipe.system->probes.empty())
    return complain(kUsage, fmt::format("--branch: runs branch at probes, and the system '{}' has none; declare one "
                                        "with named_probe (core/base/chance.h)",
                                        recipe.system->name));
  const auto wanted = choose_seeds(flags);
  if (!wanted) return complain(kUsage, wanted.error().message);
  // Options that contradict each other do so for every seed, so one seed is enough to find out.
  if (auto expanded = recipe.options.expand(sim::Fate(wanted->seeds.first)); !expanded)
    return complain(kUsage, expanded.error().message);
  const LanePlan plan = plan_lanes(flags, recipe, wanted->seeds);
  announce_part(*wanted);

  std::optional<CorpusResult> corpus;
  bool healthy = true;
  bool stop = false;
  // If several machines share the seeds, only the first runs the corpus.
  if (!flags.corpus.empty() && wanted->part.index == 0) {
    auto result = run_corpus(harness, {flags.corpus, flags.jobs, flags.json, flags.github, flags.near, flags.out});
    if (!result) return complain(kUsage, result.error().message);
    healthy = result->healthy;
    stop = !healthy || interrupted || (!result->failures.empty() && !flags.keep_going);
    corpus = std::move(*result);
  }
  SeedReport report(flags, recipe, *wanted, std::move(corpus));
  if (!stop)
    healthy = run_lanes(
        plan, [&](SeedOutcome outcome) { return report.take(std::move(outcome)); }, [&] { return report.tick(); });
  return report.finish(healthy);
}

void add_seed_flags(CLI::App& command, SimFlags& flags) {
  command.add_option(
      "--seeds", flags.seeds,
      "a range such as 1..2000; git:COMMIT: 200 seeds that depend on\nthe commit, such as git:HEAD; default: 1..200");
  command.add_option("--seed", flags.seed, "one seed, whatever --seeds says");
  command.add_option("--for", flags.for_time, "simulate as many seeds as this time allows, such as 60s");
  command.add_option("-j,--jobs", flags.jobs, "number of processes; default: one per core that the process may use")
      ->check(CLI::Range(1, 1024));
  command.add_option("--shard", flags.shard,
                     "I/N: simulate only part I (from 0) of N of the seeds; /N: read I from\n"
                     "the environment, as in a Kubernetes Indexed Job; default: read both\n"
                     "from the variables of Slurm, GitLab or Buildkite, or else run all seeds;\n"
                     "0/1: all seeds, also in a job of GitLab's parallel:matrix");
  command.add_flag("--keep-going", flags.keep_going, "do not stop at the first failure");
  command.add_flag("--verify", flags.verify, "run every seed twice and compare the trace hashes");
  command.add_option("--out", flags.out, "directory for the case files of failures")
      ->check(local_path())
      ->capture_default_str();
  command.add_option("--junit", flags.junit, "write a JUnit report to this file");
  command.add_flag("--github", flags.github, "print failures as GitHub annotations as well");
  command.add_flag("-v,--verbose", flags.verbose,
                   "also print speed, memory, the workload and the probes that no run reached");
  command.add_flag("--json", flags.json, "print one JSON object on stdout and nothing else");
  add_settings(command, flags.settings);
}

void add_sim(CLI::App& app, Run& run, const Harness& harness) {
  auto flags = std::make_shared<SimFlags>();
  flags->scenario = harness.default_scenario();
  CLI::App* sim = app.add_subcommand("sim", "Simulate a scenario for many seeds");
  sim->add_option("SCENARIO", flags->scenario, "a name that `scenarios` lists, a TOML file, or a Compose file")
      ->capture_default_str();
  add_seed_flags(*sim, *flags);
  sim->add_option(
      "--merge", flags->merge,
      "DIR...: simulate nothing; join the results of several machines,\nwhich are files *.json from --json");
  sim->add_option("--corpus", flags->corpus,
                  "first run the cases of this folder, see `corpus`; of several\nmachines, only part 0 does");
  sim->add_option("--near", flags->near, "with --corpus: most runs near a case that passes; 0: none")
      ->check(CLI::Range(0, 10'000))
      ->capture_default_str();
  sim->add_option("--branch", flags->branch, "fork up to this many more runs per seed, at rare events")
      ->capture_default_str();
  sim->add_flag("--black-box-only", flags->black_box_only, "check only what clients see, not the state of the servers");
  sim->add_option("--history", flags->history,
                  "write what the clients of the first failure did to this file, for\n`check`; if nothing fails: "
                  "those of the first seed");
  sim->add_flag("--crash-points", flags->crash_points,
                "instead of drawn faults, crash after each change of a file, with each\n"
                "state of the disk; default: seed 1; --shard divides the crash points")
      ->excludes("--verify", "--branch", "--corpus", "--history");
  sim->add_option("--disk-states", flags->disk_states, "with --crash-points: most states of the disk at one point")
      ->check(CLI::Range(2, 100'000))
      ->capture_default_str();
  sim->add_option("--recovery-points", flags->recovery_points,
                  "with --crash-points: most points of recoveries that get a second crash")
      ->check(CLI::Range(0, 100'000))
      ->capture_default_str();
  add_config(*sim, "MNEME_SIM_");
  sim->footer(fmt::format("Examples:\n  {0} sim\n  {0} sim {1} --seeds 1..20 --verify --set duration=10s", program,
                          harness.default_scenario()));
  sim->callback([flags, &run, &harness] { run = [flags, &harness] { return run_sim(*flags, harness); }; });
  add_sim_lane(app, run, harness);
  add_sim_hashes(app, run, harness);
}

}  // namespace mneme::cmd
