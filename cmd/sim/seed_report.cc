#include "cmd/sim/seed_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <tuple>

#include "cmd/common/child_program.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/divergence.h"
#include "cmd/sim/guests/failure_core.h"
#include "cmd/sim/seed_lanes.h"
#include "core/base/hash.h"

namespace mneme::cmd {

namespace {

double seconds_since(std::chrono::steady_clock::time_point begin) {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

// Returns the command that repeats a run: from its case, or from its seed if there is no case.
std::string replay_command(const SeedOutcome& o, const std::string& case_path, const SimFlags& flags) {
  if (!case_path.empty()) return fmt::format("{} replay {}", program, shell_word(case_path));
  std::string command = fmt::format("{} replay {} --scenario {}", program, o.seed, flags.scenario);
  for (const std::string& setting : flags.settings) command += " --set " + setting;
  for (const sim::Branch& branch : o.branches) command += " --branch " + sim::to_text({branch});
  if (flags.black_box_only) command += " --black-box-only";
  return command;
}

// True if `system` is a command of `mneme test`, and the file is the case of another command or folder.
bool is_case_of_another_test(const std::string& path, const sim::SystemKind& system) {
  if (system.definition.empty()) return false;
  const auto own = parse_toml("the test", system.definition);
  const auto other =
      read_text(path, kMaxCaseBytes).and_then([&](std::string text) { return parse_toml(path, std::move(text)); });
  if (!own || !other) return false;
  const auto differs = [&](std::string_view key) { return (*own)["test"][key] != (*other)["test"][key]; };
  return differs("command") || differs("folder");
}

// Saves the case of a failure in the directory --out. Returns its path, or an empty string if it cannot be saved.
std::string write_case(const sim::Recipe& recipe, const SeedOutcome& o, const SimFlags& flags) {
  Case c{.recipe = recipe,
         .build = program_build(),
         .property = o.result.property,
         .trace_hash = o.result.trace_hash,
         .black_box_only = flags.black_box_only};
  c.recipe.seed = o.seed;
  c.recipe.branches = o.branches;
  auto expanded = recipe.options.expand(sim::Fate(o.seed));
  if (!expanded) return "";
  c.recipe.options = *expanded;
  const auto path_of_case = [&] { return fmt::format("{}/{}.case", flags.out, run_name(c.recipe)); };
  // The name of a test has only the first words of its command, so several tests may share it.
  for (int number = 2; is_case_of_another_test(path_of_case(), *recipe.system); ++number)
    c.recipe.scenario = fmt::format("{}_{}", recipe.scenario, number);
  std::string path = path_of_case();
  if (auto saved = save_case(path, c); !saved) {
    complain(kIo, saved.error().message);
    return "";
  }
  return path;
}

// Writes and reports the core file for the first failure of a test.
void add_core(Failure& failure, const sim::Recipe& recipe, bool json) {
  if (failure.case_path.empty() || failure.outcome.crashed || interrupted) return;
  const Result<FailureCore> core = write_failure_core(recipe, failure.outcome.result, failure.case_path);
  if (core) failure.core = core->commands;
  if (json) return;
  if (!core) return print_plain(stdout, "  core     none: {}\n", printable(core.error().message));
  print_plain(stdout, "  core     gdb -x {}\n           opens {}\n", printable(shell_word(core->commands)),
              printable(core->place));
  std::fflush(stdout);
}

}  // namespace

bool SeedReport::take(SeedOutcome outcome) {
  if (outcome.refused()) {
    refusal_ = fmt::format("seed {}: {}", outcome.seed, safe_line(outcome.result.summary));
    return false;
  }
  compare_second_run(outcome);
  if (outcome.second) {
    // Without a second trace hash the seed is not verified.
    if (aborted_.contains({outcome.seed, outcome.branches}) && outcome.result.verdict == sim::RunVerdict::kInconclusive)
      add_inconclusive(outcome);
    return !stop_;
  }
  count(outcome, tally_);
  if (const std::string kind = outcome.branches.empty() ? drawn_kind(recipe_, outcome.seed) : ""; !kind.empty()) {
    ++tally_.kinds[kind].seeds;
    tally_.kinds[kind].cpu_us += outcome.cpu_us;
  }
  if (outcome.result.verdict == sim::RunVerdict::kInconclusive) {
    add_inconclusive(outcome);
  } else if (outcome.result.verdict == sim::RunVerdict::kFailed || outcome.crashed) {
    add_failure(std::move(outcome));
  }
  return !stop_;
}

// With --verify every seed runs twice, and both runs must have the same trace hash and verdict.
void SeedReport::compare_second_run(const SeedOutcome& outcome) {
  const uint64_t hash = outcome.crashed ? 0 : outcome.result.trace_hash;
  const Fingerprint own{hash, outcome.result.verdict};
  const RunId id{outcome.seed, outcome.branches};
  (outcome.second ? tally_.second_hashes : tally_.hashes)[id] = own;
  if (hash == 0 && outcome.result.verdict == sim::RunVerdict::kInconclusive) aborted_.insert(id);
  if (aborted_.contains(id)) return;
  const auto& others = outcome.second ? tally_.hashes : tally_.second_hashes;
  if (auto other = others.find(id); other != others.end() && other->second != own) {
    tally_.diverged.push_back(id);
    stop_ = stop_ || !flags_.keep_going;
  }
}

void SeedReport::add_inconclusive(const SeedOutcome& outcome) {
  const bool is_new = tally_.inconclusive.emplace(outcome.seed, outcome.result.summary).second;
  if (flags_.json || (!is_new && outcome.branches.empty())) return;
  show_progress("");
  print_plain(stdout, "INCONCLUSIVE {}: {}\n", name_of(outcome.seed, outcome.branches),
              printable(outcome.result.summary));
}

// With --verify: judges the runs that exist only once. If all workers have finished (`complete`), such a run is a
// divergence. Otherwise its other run was cut off, so a seed that would count as passed counts as not run.
void SeedReport::settle_single_runs(bool complete) {
  std::vector<RunId> single;
  for (const auto& [run, ignored] : tally_.hashes)
    if (!tally_.second_hashes.contains(run)) single.push_back(run);
  if (complete) {
    for (const auto& [run, ignored] : tally_.second_hashes)
      if (!tally_.hashes.contains(run)) single.push_back(run);
    tally_.diverged.insert(tally_.diverged.end(), single.begin(), single.end());
    return;
  }
  const std::set<uint64_t> not_passed = tally_.not_passed();
  for (const RunId& run : single)
    if (!not_passed.contains(run.seed)) tally_.done -= tally_.hashes.erase({run.seed, {}});
}

void SeedReport::add_failure(SeedOutcome outcome) {
  tally_.failed.insert(outcome.seed);
  tally_.failed_branches += !outcome.branches.empty();
  sim::Recipe failed = recipe_;
  failed.seed = outcome.seed;
  failed.branches = outcome.branches;
  Failure failure{.outcome = std::move(outcome), .name = run_name(failed)};
  failure.case_path = write_case(recipe_, failure.outcome, flags_);
  failure.replay = replay_command(failure.outcome, failure.case_path, flags_);
  show_progress("");
  report_failure(failure, recipe_, flags_.json, flags_.github);
  if (tally_.failures.empty() && !recipe_.system->definition.empty()) add_core(failure, failed, flags_.json);
  tally_.failures.push_back(std::move(failure));
  stop_ = stop_ || !flags_.keep_going;
}

bool SeedReport::tick() {
  const double elapsed = seconds_since(begin_);
  log_progress(progress(elapsed));
  cut_ = interrupted || (wanted_.limit_ns && elapsed * 1e9 > static_cast<double>(wanted_.limit_ns));
  return !cut_;
}

std::string SeedReport::progress(double elapsed) const {
  const uint64_t all = wanted_.seeds.count();
  if (tally_.done == 0 && !wanted_.limit_ns)
    return fmt::format("0 of {} seeds after {}", grouped(all), human_seconds(elapsed));
  if (tally_.done == 0) return fmt::format("the first seed has run for {}", human_seconds(elapsed));
  const double rate = elapsed > 0 ? static_cast<double>(tally_.done) / elapsed : 0;
  const double left = wanted_.limit_ns ? static_cast<double>(wanted_.limit_ns) / 1e9 - elapsed
                      : rate > 0       ? static_cast<double>(all - tally_.done) / rate
                                       : 0;
  return fmt::format("{}{} seeds, {:.{}f} per second, {} left, {} failed", grouped(tally_.done),
                     wanted_.limit_ns ? "" : " of " + grouped(all), rate, rate < 10 ? 2 : 0,
                     human_seconds(std::max(0.0, left)), tally_.failed.size());
}

// Combines the trace hashes of all seeds, in the order of the seeds. The hashes of branches go into
// Tally::branches_hash.
uint64_t SeedReport::hash_of_all() {
  uint64_t hash = 0;
  for (auto& [run, one] : tally_.hashes) {
    if (run.branches.empty()) {
      hash = fold(fold(hash, run.seed), one.trace_hash);
      continue;
    }
    tally_.branches_hash = fold(tally_.branches_hash, run.seed);
    tally_.branches_hash = fold(tally_.branches_hash, xxh3(as_bytes(sim::to_text(run.branches))));
    tally_.branches_hash = fold(tally_.branches_hash, one.trace_hash);
  }
  return hash;
}

int SeedReport::finish(bool healthy) {
  show_progress("");
  if (!refusal_.empty()) return complain(kUsage, refusal_);
  const double wall_s = seconds_since(begin_);
  if (flags_.verify) settle_single_runs(healthy && !stop_ && !cut_);
  const uint64_t hash = hash_of_all();
  std::sort(tally_.failures.begin(), tally_.failures.end(), [](const Failure& a, const Failure& b) {
    return std::tie(a.outcome.seed, a.outcome.branches) < std::tie(b.outcome.seed, b.outcome.branches);
  });
  if (tally_.corpus)
    tally_.failures.insert(tally_.failures.begin(), tally_.corpus->failures.begin(), tally_.corpus->failures.end());

  if (healthy && !stop_ && !interrupted && wanted_.part.count == 1) tally_.properties.close();
  const int exit = exit_code(healthy);
  if (flags_.json)
    print_object(to_json(tally_, recipe_, wanted_, wall_s, hash, exit));
  else
    print_summary(tally_, recipe_, wall_s, hash, wanted_, flags_.verbose);
  for (const RunId& one : tally_.diverged) {
    show_progress("looking for the first event that differs");
    const std::string where = find_divergence(recipe_, one.seed, one.branches);
    show_progress("");
    // With --json, nothing but the object goes to stdout.
    print_plain(flags_.json ? stderr : stdout, "DIVERGED {}: two runs of this seed differ\n{}",
                name_of(one.seed, one.branches), where);
  }
  const std::vector<Problem> problems = list_problems(exit);
  if (exit == kHarness || exit == kUsage) complain(exit, problems.back().summary);
  if (flags_.github) annotate(problems, flags_.json);
  const auto written = write_reports(problems);
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

// With kHarness and kUsage, the last problem is the reason for that exit code.
std::vector<Problem> SeedReport::list_problems(int exit) const {
  std::vector<Problem> problems = tally_.corpus ? tally_.corpus->inconclusive : std::vector<Problem>();
  for (const uint64_t seed : tally_.diverged_seeds()) problems.push_back(Problem::diverged(seed));
  for (const auto& [seed, summary] : tally_.inconclusive)
    problems.push_back(Problem::inconclusive(name_of(seed, {}), summary));
  std::ranges::copy(tally_.properties.unmet(), std::back_inserter(problems));
  if (exit == kInterrupted) problems.push_back(Problem::incomplete("the command was interrupted"));
  if (exit == kHarness)
    problems.push_back(Problem::incomplete("a worker process failed; this is a bug in the harness"));
  if (exit == kUsage)
    problems.push_back(Problem::incomplete(
        fmt::format("--for {} is too short for a single seed, so nothing was checked", flags_.for_time)));
  return problems;
}

// Writes the files that --junit and --history name.
Result<void> SeedReport::write_reports(const std::vector<Problem>& problems) {
  if (!flags_.junit.empty())
    TRY(write_junit(flags_.junit, recipe_.scenario, fmt::format("{} seeds passed", tally_.passed()), tally_.failures,
                    problems, tally_.properties.messages_that_passed()));
  if (flags_.history.empty()) return {};
  // Only the run to show is repeated with a history, so the other runs need not send theirs to this process.
  sim::Recipe shown = recipe_;
  shown.seed = tally_.inconclusive.empty() ? wanted_.seeds.first : tally_.inconclusive.begin()->first;
  if (!tally_.failures.empty()) {
    shown.seed = tally_.failures.front().outcome.seed;
    shown.branches = tally_.failures.front().outcome.branches;
  }
  return write_history(flags_.history, run_in_child(shown, {.white_box = !flags_.black_box_only, .history = true}));
}

int SeedReport::exit_code(bool healthy) const {
  if (!healthy && !interrupted) return kHarness;
  if (!tally_.diverged.empty()) return kDiverged;
  if (!tally_.failures.empty() || !tally_.properties.unmet().empty()) return kViolated;
  if (!tally_.inconclusive.empty() || (tally_.corpus && !tally_.corpus->inconclusive.empty())) return kInconclusive;
  if (interrupted) return kInterrupted;
  return tally_.done == 0 ? kUsage : kOk;
}

}  // namespace mneme::cmd
