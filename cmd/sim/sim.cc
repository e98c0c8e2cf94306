// mneme sim: simulates a scenario for many seeds, each in its own process, and reports the failures.
//
// run_sim() chooses the seeds, seed_lanes.h runs them, and SeedReport collects and prints the outcomes. Each failure is
// saved as a case file, which `mneme replay` runs again.
#include <fmt/format.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <tuple>

#include "cmd/common/plain_text.h"
#include "cmd/common/process.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/corpus.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/merge.h"
#include "cmd/sim/seed_lanes.h"
#include "cmd/sim/seed_part.h"
#include "core/base/hash.h"

namespace mneme::cmd {

namespace {

struct SimFlags {
  std::string scenario;
  std::string seeds;
  std::string seed;
  std::string for_time;
  unsigned jobs = 0;
  std::string shard;
  bool keep_going = false;
  bool verify = false;
  uint64_t branch = 0;
  bool guided = false;
  bool black_box_only = false;
  std::string out = "cases";
  std::string junit;
  std::string history;
  bool github = false;
  bool json = false;
  std::vector<std::string> settings;
  std::vector<std::string> merge;
  std::string corpus;
};

double seconds_since(std::chrono::steady_clock::time_point begin) {
  return std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
}

std::string human_seconds(double s) {
  if (s < 120) return fmt::format("{:.1f} s", s);
  return fmt::format("{} min {:02} s", std::lround(s) / 60, std::lround(s) % 60);
}

// A run among those of a batch.
struct RunId {
  uint64_t seed;
  sim::Branches branches;
  auto operator<=>(const RunId&) const = default;
};

// What both runs of a seed must agree on, with --verify.
struct Fingerprint {
  uint64_t trace_hash = 0;  // 0: the run has crashed
  sim::RunVerdict verdict = sim::RunVerdict::kPassed;
  bool operator==(const Fingerprint&) const = default;
};

// Sums over all seeds. Branches count only where a name or comment says so.
struct Tally {
  uint64_t done = 0;
  std::set<uint64_t> failed;                     // seeds of which the run or a branch failed
  std::map<uint64_t, std::string> inconclusive;  // the same for inconclusive runs, with the first summary
  uint64_t branches = 0;
  uint64_t failed_branches = 0;
  int64_t branches_cpu_us = 0;
  uint64_t branches_hash = 0;
  uint64_t events = 0;
  uint64_t operations = 0;
  uint64_t unknown = 0;
  uint64_t faults = 0;
  int64_t virtual_ns = 0;
  int64_t cpu_us = 0;
  int64_t peak_rss_kib = 0;                    // of the seed that used most memory
  uint64_t peak_seed = 0;                      // that seed
  ProbeCounts probes{};                        // including branches
  std::map<RunId, Fingerprint> hashes;         // of the first runs
  std::map<RunId, Fingerprint> second_hashes;  // of the second runs, with --verify
  std::vector<Failure> failures;
  std::optional<CorpusResult> corpus;  // with --corpus
  std::vector<RunId> diverged;         // both runs exist, but have different hashes, or only one exists

  std::set<uint64_t> diverged_seeds() const {
    std::set<uint64_t> seeds;
    for (const RunId& run : diverged) seeds.insert(run.seed);
    return seeds;
  }
  std::set<uint64_t> not_passed() const {
    std::set<uint64_t> seeds = diverged_seeds();
    seeds.insert(failed.begin(), failed.end());
    for (const auto& [seed, summary] : inconclusive) seeds.insert(seed);
    return seeds;
  }
  uint64_t passed() const {
    const auto is_done = [&](uint64_t seed) { return hashes.contains({seed, {}}); };  // or only its second run is
    return done - static_cast<uint64_t>(std::ranges::count_if(not_passed(), is_done));
  }
};

void count(const SeedOutcome& outcome, Tally& t) {
  for (size_t i = 0; i < t.probes.size(); ++i) t.probes[i] += outcome.result.probes[i];
  if (!outcome.branches.empty()) {
    ++t.branches;
    t.branches_cpu_us += outcome.cpu_us;
    return;
  }
  ++t.done;
  t.events += outcome.result.events;
  t.operations += outcome.result.operations;
  t.unknown += outcome.result.unknown;
  t.faults += outcome.result.faults;
  t.virtual_ns += outcome.result.virtual_ns;
  t.cpu_us += outcome.cpu_us;
  if (outcome.peak_rss_kib > t.peak_rss_kib) {
    t.peak_rss_kib = outcome.peak_rss_kib;
    t.peak_seed = outcome.seed;
  }
}

// Returns the command that repeats a run: from its case, or from its seed if there is no case.
std::string replay_command(const SeedOutcome& o, const std::string& case_path, const SimFlags& flags) {
  if (!case_path.empty()) return fmt::format("{} replay {}", program, case_path);
  std::string command = fmt::format("{} replay {} --scenario {}", program, o.seed, flags.scenario);
  for (const std::string& setting : flags.settings) command += " --set " + setting;
  for (const sim::Branch& branch : o.branches) command += " --branch " + sim::to_text({branch});
  if (flags.black_box_only) command += " --black-box-only";
  return command;
}

// Saves the case of a failure in the directory --out. Returns the path; empty: the case could not be saved.
std::string write_case(const sim::Recipe& recipe, const SeedOutcome& o, const SimFlags& flags) {
  Case c{.recipe = recipe,
         .build = build_id(),
         .property = o.result.property,
         .trace_hash = o.result.trace_hash,
         .black_box_only = flags.black_box_only};
  c.recipe.seed = o.seed;
  c.recipe.branches = o.branches;
  auto expanded = recipe.options.expand(sim::Fate(o.seed));
  if (!expanded) return "";
  c.recipe.options = *expanded;
  const std::string path = fmt::format("{}/{}.case", flags.out, run_name(c.recipe));
  if (auto saved = save_case(path, c); !saved) {
    complain(kIo, saved.error().message);
    return "";
  }
  return path;
}

// Repeats both runs of a seed that diverged, compares their trace hashes after each event, and describes the first
// event that differs, in lines for the report.
std::string find_divergence(const sim::Recipe& recipe, const RunId& run);

constexpr uint64_t kLastOfEndlessSeeds = UINT64_MAX / 2;  // with --for alone

// What `sim` was asked to run.
struct Wanted {
  SeedRange all;         // of all parts together
  SeedRange seeds;       // of this part
  SeedPart part;         // that `seeds` are, of all seeds
  int64_t limit_ns = 0;  // of --for; 0: none

  bool is_endless() const { return limit_ns > 0 && all.last == kLastOfEndlessSeeds; }
  uint64_t not_run(uint64_t done) const { return is_endless() ? 0 : seeds.count() - std::min(done, seeds.count()); }
};

std::string text_of(const SeedRange& seeds) { return fmt::format("{}..{}", seeds.first, seeds.last); }

// Returns "seeds 68..134 of 1..200: part 1 of 3 (from 0), chosen by CI_NODE_INDEX=2 and CI_NODE_TOTAL=3".
std::string part_in_words(const Wanted& wanted) {
  const SeedPart& part = wanted.part;
  std::string words = wanted.is_endless() ? fmt::format("seeds from {} on", wanted.seeds.first)
                                          : fmt::format("seeds {} of {}", text_of(wanted.seeds), text_of(wanted.all));
  words += fmt::format(": part {} of {} (from 0), ", part.index, part.count);
  return words + (part.chosen_by.empty() ? "no flag or variable divides them" : "chosen by " + part.chosen_by);
}

// Tells on stderr that other machines must simulate the other seeds. The log of a CI job then has this line, even if
// stdout goes to a file or the job is killed.
void announce_part(const Wanted& wanted) {
  if (wanted.part.count == 1) return;
  print_plain(stderr, "simulating only {}; --shard 0/1 simulates all\n", part_in_words(wanted));
  if (wanted.part.in_matrix)
    print_plain(stderr,
                "this job belongs to a parallel:matrix; unless all its jobs run the same command, nobody simulates the "
                "other seeds\n");
}

void print_json(const Tally& t, const sim::Recipe& recipe, const Wanted& wanted, double wall_s, uint64_t hash,
                int exit) {
  nlohmann::ordered_json out;
  out["build"] = build_id();
  out["scenario"] = recipe.scenario;
  out["options"] = recipe.options.text();
  out["part"] = wanted.part.index;
  out["parts"] = wanted.part.count;
  out["part_chosen_by"] = wanted.part.chosen_by;
  out["part_seeds"] = text_of(wanted.seeds);
  out["all_seeds"] = text_of(wanted.all);
  out["exit_code"] = exit;
  out["seeds"] = t.done;
  out["passed"] = t.passed();
  out["failed"] = t.failed.size();
  out["inconclusive"] = t.inconclusive.size();
  out["diverged"] = t.diverged_seeds();
  out["not_run"] = wanted.not_run(t.done);
  out["branches"] = t.branches;
  out["failed_branches"] = t.failed_branches;
  out["events"] = t.events;
  out["operations"] = t.operations;
  out["unknown"] = t.unknown;
  out["faults"] = t.faults;
  out["virtual_s"] = static_cast<double>(t.virtual_ns) / 1e9;
  out["wall_s"] = wall_s;
  out["cpu_s"] = static_cast<double>(t.cpu_us + t.branches_cpu_us) / 1e6;  // including branches
  out["branches_cpu_s"] = static_cast<double>(t.branches_cpu_us) / 1e6;
  out["peak_rss_mib"] = static_cast<double>(t.peak_rss_kib) / 1024;  // of the seed that used most memory
  out["trace_hash"] = fmt::format("{:016x}", hash);
  out["branches_trace_hash"] = fmt::format("{:016x}", t.branches_hash);
  out["inconclusive_seeds"] = nlohmann::ordered_json::array();
  for (const auto& [seed, summary] : t.inconclusive) out["inconclusive_seeds"].push_back(seed);
  if (t.corpus)
    out["corpus"] = {{"passed", t.corpus->passed},
                     {"failed", t.corpus->failures.size()},
                     {"inconclusive", t.corpus->inconclusive.size()},
                     {"cpu_s", static_cast<double>(t.corpus->cpu_us) / 1e6}};
  out["failures"] = to_json(t.failures);  // of the corpus and of seeds
  out["sometimes"] = nlohmann::ordered_json::object();
  for (Probe probe : recipe.system->probes)
    out["sometimes"][std::string(name_of(probe))] = t.probes[static_cast<size_t>(probe)];
  for (const auto& [probe, name] : recipe.system->former_probe_names)
    if (std::ranges::count(recipe.system->probes, probe) > 0)
      out["sometimes"][std::string(name)] = t.probes[static_cast<size_t>(probe)];
  print_object(out);
}

void print_summary(const Tally& t, const sim::Recipe& recipe, double wall_s, uint64_t hash, const Wanted& wanted) {
  const double cpu_s = static_cast<double>(t.cpu_us) / 1e6;
  const VerdictCounts counts{t.passed(), t.failed.size(), t.inconclusive.size(), t.diverged_seeds().size(),
                             wanted.not_run(t.done)};
  print_plain(stdout, "{}\n  {}\n", verdicts_in_words("scenario " + recipe.scenario, counts), part_in_words(wanted));
  if (t.done == 0) return;
  const double per_cpu = cpu_s > 0 ? static_cast<double>(t.operations) / cpu_s : 0;
  print_plain(stdout, "  {} operations checked, {:.1f}% of unknown outcome; {} faults; {} events\n",
              grouped(t.operations),
              t.operations ? 100.0 * static_cast<double>(t.unknown) / static_cast<double>(t.operations) : 0.0,
              grouped(t.faults), grouped(t.events));
  print_plain(stdout, "  {:.0f} virtual seconds in {} ({} of CPU): {} operations and {} events per CPU second\n",
              static_cast<double>(t.virtual_ns) / 1e9, human_seconds(wall_s), human_seconds(cpu_s),
              grouped(static_cast<uint64_t>(per_cpu)),
              grouped(static_cast<uint64_t>(cpu_s > 0 ? static_cast<double>(t.events) / cpu_s : 0)));
  if (t.branches > 0)
    print_plain(stdout, "  {} branches, {} of them failed, in {} of CPU time\n", grouped(t.branches), t.failed_branches,
                human_seconds(static_cast<double>(t.branches_cpu_us) / 1e6));
  print_plain(stdout, "  peak memory of a seed: {:.1f} MiB (seed {})\n", static_cast<double>(t.peak_rss_kib) / 1024,
              t.peak_seed);
  if (recipe.system->workload) print_plain(stdout, "{}\n", wrapped("  " + recipe.system->workload(recipe.options), 2));
  std::string never;
  for (Probe probe : recipe.system->probes)
    if (t.probes[static_cast<size_t>(probe)] == 0)
      never += fmt::format("{}{}", never.empty() ? "never reached: " : ", ", name_of(probe));
  if (!never.empty()) print_plain(stdout, "{}\n", wrapped("  " + never, 2));
  print_plain(stdout, "  trace hash {:016x}\n", hash);
}

// Returns the full id of a commit. Runs git in the current folder, unless `name` is a full id. An abbreviated id
// that git does not find is returned as it is.
Result<std::string> commit_id(const std::string& name) {
  constexpr std::string_view kHexDigits = "0123456789abcdef";
  constexpr size_t kShortestId = 7;
  if (name.size() == 40 && name.find_first_not_of(kHexDigits) == name.npos) return name;
  std::string quoted;  // for the shell, between single quotes
  for (char c : name) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  std::string id;
  if (std::FILE* git =
          ::popen(fmt::format("git rev-parse --verify '{}^{{commit}}' 2>/dev/null", quoted).c_str(), "r")) {
    for (int c; (c = std::fgetc(git)) != EOF && c != '\n';) id += static_cast<char>(c);
    ::pclose(git);
  }
  // A machine that has only the program cannot complete an abbreviated id, such as GitLab's CI_COMMIT_SHORT_SHA.
  if (id.empty() && name.size() >= kShortestId && name.find_first_not_of(kHexDigits) == name.npos) return name;
  if (id.size() < 40 || id.find_first_not_of(kHexDigits) != id.npos)
    return fail(ErrorCode::kInvalid, fmt::format("--seeds git:{0}: git finds no commit '{0}' in this folder; write the "
                                                 "full id of the commit, which has 40 digits",
                                                 name));
  return id;
}

Result<Wanted> choose_seeds(const SimFlags& flags) {
  Wanted wanted;
  SeedRange& seeds = wanted.seeds;
  const std::string text = flags.seed.empty() ? flags.seeds : flags.seed;
  if (text.starts_with("git:")) {
    // The id of the commit determines the first seed, so each commit is tested with other seeds.
    const std::string commit = TRY(commit_id(text.substr(4)));
    const uint64_t start = xxh3(commit) >> 16;
    seeds = {start, start + 199};
  } else if (!text.empty()) {
    seeds = TRY(parse_seeds(text));
  }
  if (!flags.for_time.empty()) {
    wanted.limit_ns = TRY(parse_duration(flags.for_time));
    if (wanted.limit_ns == 0) return fail(ErrorCode::kInvalid, "--for 0: write a time above zero, such as 60s");
    if (text.empty()) seeds.last = kLastOfEndlessSeeds;
  }
  // A parallel job that repeats one seed does not divide it.
  if (flags.seed.empty() || !flags.shard.empty()) wanted.part = TRY(find_seed_part(flags.shard));
  wanted.all = seeds;
  seeds = TRY(wanted.part.of(seeds));
  return wanted;
}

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
  plan.guided = flags.guided;
  plan.verify = flags.verify;
  plan.worker_arguments = {flags.scenario, "--branch", std::to_string(flags.branch)};
  if (flags.guided) plan.worker_arguments.push_back("--guided");
  if (flags.black_box_only) plan.worker_arguments.push_back("--black-box-only");
  for (const std::string& setting : flags.settings)
    plan.worker_arguments.insert(plan.worker_arguments.end(), {"--set", setting});
  return plan;
}

// Collects the outcomes of all seeds, shows progress and failures as they come, and prints the summary.
class SeedReport {
 public:
  SeedReport(const SimFlags& flags, const sim::Recipe& recipe, const Wanted& wanted, std::optional<CorpusResult> corpus)
      : flags_(flags), recipe_(recipe), wanted_(wanted) {
    tally_.corpus = std::move(corpus);
  }

  // Takes one outcome. False: no more seeds are wanted.
  bool take(SeedOutcome outcome);
  // Called several times a second. False: the user or --for has ended the run.
  bool tick();
  // `healthy`: no worker process has failed. Returns the exit code.
  int finish(bool healthy);

 private:
  void compare_second_run(const SeedOutcome& outcome);
  void add_failure(SeedOutcome outcome);
  void add_inconclusive(const SeedOutcome& outcome);
  void settle_single_runs(bool complete);
  std::vector<Problem> list_problems(int exit) const;
  std::string progress(double elapsed) const;
  uint64_t hash_of_all();
  int exit_code(bool healthy) const;
  Result<void> write_reports(const std::vector<Problem>& problems);

  const SimFlags& flags_;
  const sim::Recipe& recipe_;
  const Wanted& wanted_;
  const std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
  Tally tally_;
  std::string refusal_;      // see SeedOutcome::refused()
  std::set<RunId> aborted_;  // inconclusive runs without a trace hash, which real time has ended
  bool stop_ = false;        // a failure or divergence ends the run, because --keep-going is not given
  bool cut_ = false;         // the user or --for has ended the run
};

bool SeedReport::take(SeedOutcome outcome) {
  if (outcome.refused())
    return refusal_ = fmt::format("seed {}: {}", outcome.seed, safe_line(outcome.result.summary)), false;
  compare_second_run(outcome);
  if (outcome.second) {
    // Without a second trace hash the seed is not verified.
    if (aborted_.contains({outcome.seed, outcome.branches}) && outcome.result.verdict == sim::RunVerdict::kInconclusive)
      add_inconclusive(outcome);
    return !stop_;
  }
  count(outcome, tally_);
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

// With --verify: judges the runs that exist only once. If all lanes are `complete`, such a run is a divergence.
// Otherwise its other run was cut off, so a seed that would count as passed counts as not run.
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
  tally_.failures.push_back(std::move(failure));
  stop_ = stop_ || !flags_.keep_going;
}

bool SeedReport::tick() {
  const double elapsed = seconds_since(begin_);
  show_progress(progress(elapsed));
  cut_ = interrupted || (wanted_.limit_ns && elapsed * 1e9 > static_cast<double>(wanted_.limit_ns));
  return !cut_;
}

std::string SeedReport::progress(double elapsed) const {
  const uint64_t all = wanted_.seeds.count();
  const double rate = elapsed > 0 ? static_cast<double>(tally_.done) / elapsed : 0;
  const double left = wanted_.limit_ns ? static_cast<double>(wanted_.limit_ns) / 1e9 - elapsed
                      : rate > 0       ? static_cast<double>(all - tally_.done) / rate
                                       : 0;
  return fmt::format("{}{} seeds, {:.0f} per second, {} left, {} failed", grouped(tally_.done),
                     wanted_.limit_ns ? "" : " of " + grouped(all), rate, human_seconds(std::max(0.0, left)),
                     tally_.failed.size());
}

// Combines the trace hashes of all seeds, in the order of the seeds. Those of the branches go into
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

  const int exit = exit_code(healthy);
  if (flags_.json)
    print_json(tally_, recipe_, wanted_, wall_s, hash, exit);
  else
    print_summary(tally_, recipe_, wall_s, hash, wanted_);
  for (const RunId& one : tally_.diverged) {
    show_progress("looking for the first event that differs");
    const std::string where = find_divergence(recipe_, one);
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
                    problems));
  if (flags_.history.empty()) return {};
  // Only this run is repeated with a history, so the others need not pass theirs on.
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
  if (!tally_.failures.empty()) return kViolated;
  if (!tally_.inconclusive.empty() || (tally_.corpus && !tally_.corpus->inconclusive.empty())) return kInconclusive;
  if (interrupted) return kInterrupted;
  return tally_.done == 0 ? kUsage : kOk;
}

int run_sim(const SimFlags& flags, const Harness& harness) {
  if (!flags.merge.empty()) return merge_results(flags.merge, flags.json, flags.github, flags.junit);
  const auto recipe = make_recipe(harness, flags.scenario, flags.settings);
  if (!recipe) return complain(kUsage, recipe.error().message);
  if (flags.branch > 0 && recipe->system->probes.empty())
    return complain(kUsage, fmt::format("--branch: runs branch at probes, and the system '{}' has none; declare one "
                                        "with named_probe (core/base/chance.h)",
                                        recipe->system->name));
  const auto wanted = choose_seeds(flags);
  if (!wanted) return complain(kUsage, wanted.error().message);
  // Options that contradict each other do so for every seed, so one seed is enough to find out.
  if (auto expanded = recipe->options.expand(sim::Fate(wanted->seeds.first)); !expanded)
    return complain(kUsage, expanded.error().message);
  const LanePlan plan = plan_lanes(flags, *recipe, wanted->seeds);
  announce_part(*wanted);

  std::optional<CorpusResult> corpus;
  bool healthy = true;
  bool stop = false;
  // If several machines share the seeds, only the first runs the corpus.
  if (!flags.corpus.empty() && wanted->part.index == 0) {
    auto result = run_corpus(harness, flags.corpus, flags.jobs, flags.json, flags.github);
    if (!result) return complain(kUsage, result.error().message);
    healthy = result->healthy;
    stop = !healthy || interrupted || (!result->failures.empty() && !flags.keep_going);
    corpus = std::move(*result);
  }
  SeedReport report(flags, *recipe, *wanted, std::move(corpus));
  if (!stop)
    healthy = run_lanes(
        plan, [&](SeedOutcome outcome) { return report.take(std::move(outcome)); }, [&] { return report.tick(); });
  return report.finish(healthy);
}

// --- The first event that differs between two runs

// Runs the recipe, and writes the trace hash at each event to a file: 8 bytes each. Returns the exit code.
int write_hashes(const sim::Recipe& recipe, const std::string& path) {
  std::FILE* file = std::fopen(path.c_str(), "wb");
  if (!file) return kIo;
  sim::RunHooks hooks;
  hooks.after_event = [&](uint64_t, uint64_t hash) { std::fwrite(&hash, sizeof hash, 1, file); };
  auto result = recipe.system->run(recipe, hooks);
  std::fclose(file);
  return result ? kOk : kHarness;
}

std::string find_divergence(const sim::Recipe& recipe, const RunId& run) {
  char directory[] = "/tmp/mneme-diverged-XXXXXX";
  const std::string failed = "  the first event that differs was not found, because the runs could not be repeated\n";
  if (!::mkdtemp(directory)) return failed;
  // Removes the files at the end, except the case if the report names it.
  struct Files {
    const char* directory;
    std::string named;  // path of that case
    ~Files() {
      std::error_code ignored;
      for (auto& entry : std::filesystem::directory_iterator(directory, ignored))
        if (entry.path() != named) std::filesystem::remove(entry.path(), ignored);
      if (named.empty()) std::filesystem::remove(directory, ignored);
    }
  } files{directory, {}};
  sim::Recipe one = recipe;
  one.seed = run.seed;
  one.branches = run.branches;
  Case c{.recipe = one, .build = build_id()};
  c.recipe.options = *recipe.options.expand(sim::Fate(run.seed));
  const std::string case_path = fmt::format("{}/{}.case", directory, run.seed);
  if (!save_case(case_path, c)) return failed;
  auto hash_file = [&](int n) { return fmt::format("{}/{}.hashes", directory, n); };
  for (int attempt = 0; attempt < 3; ++attempt) {
    if (write_hashes(one, hash_file(1)) != kOk) return failed;
    const std::string command = fmt::format(
        "GLIBC_TUNABLES= MALLOC_PERTURB_=165 MNEME_DISPLACEMENT={} "
        "$(readlink /proc/{}/exe) sim-hashes {} {}",
        std::string(4096, 'x'), ::getpid(), case_path, hash_file(2));
    if (std::system(command.c_str()) != 0) return failed;
    std::ifstream a(hash_file(1), std::ios::binary);
    std::ifstream b(hash_file(2), std::ios::binary);
    for (uint64_t event = 1;; ++event) {
      uint64_t x = 0;
      uint64_t y = 0;
      const bool more_a = static_cast<bool>(a.read(reinterpret_cast<char*>(&x), 8));
      const bool more_b = static_cast<bool>(b.read(reinterpret_cast<char*>(&y), 8));
      if (!more_a && !more_b) break;
      if (x == y && more_a == more_b) continue;
      files.named = case_path;
      return fmt::format(
          "  the first event that differs is number {}; to see the events around it, run\n  {} replay {} --break {}\n",
          event, program, case_path, event);
    }
  }
  return "  three more pairs of runs did not differ: the cause is outside of what the seed controls\n";
}

// Adds `sim-lane`, which --help does not show: with --verify, run_lanes() executes it in new processes for the second
// run of each seed.
void add_sim_lane(CLI::App& app, Run& run, const Harness& harness) {
  struct LaneFlags {
    uint64_t first = 1;
    uint64_t last = 1;
    unsigned lanes = 1;
    uint64_t energy = 0;
    bool guided = false;
    unsigned lane = 0;
    std::string scenario;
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
  worker->add_option("--branch", lane->energy);
  worker->add_flag("--guided", lane->guided);
  worker->add_flag("--black-box-only", lane->black_box_only);
  worker->add_option("--set", lane->settings)->take_all()->allow_extra_args(false);
  worker->callback([lane, &run, &harness] {
    run = [lane, &harness] {
      auto recipe = make_recipe(harness, lane->scenario, lane->settings);
      if (!recipe) return complain(kUsage, recipe.error().message);
      const LanePlan plan{.run = run_of_seed(*recipe, lane->black_box_only),
                          .first = lane->first,
                          .last = lane->last,
                          .lanes = lane->lanes,
                          .energy = lane->energy,
                          .guided = lane->guided};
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

void add_sim(CLI::App& app, Run& run, const Harness& harness) {
  auto flags = std::make_shared<SimFlags>();
  flags->scenario = harness.default_scenario();
  CLI::App* sim = app.add_subcommand("sim", "Simulate a scenario for many seeds");
  sim->add_option("SCENARIO", flags->scenario, "a name that `scenarios` lists, or a TOML file")->capture_default_str();
  sim->add_option(
      "--seeds", flags->seeds,
      "a range such as 1..2000; git:COMMIT: 200 seeds that depend on\nthe commit, such as git:HEAD; default: 1..200");
  sim->add_option("--seed", flags->seed, "one seed, whatever --seeds says");
  sim->add_option("--for", flags->for_time, "simulate as many seeds as this time allows, such as 60s");
  sim->add_option("-j,--jobs", flags->jobs, "number of processes; default: one per core that the process may use")
      ->check(CLI::Range(1, 1024));
  sim->add_option("--shard", flags->shard,
                  "I/N: simulate only part I (from 0) of N of the seeds; /N: read I from\n"
                  "the environment, as in a Kubernetes Indexed Job; default: read both\n"
                  "from the variables of Slurm, GitLab or Buildkite, or else run all seeds;\n"
                  "0/1: all seeds, also in a job of GitLab's parallel:matrix");
  sim->add_option(
      "--merge", flags->merge,
      "DIR...: simulate nothing; join the results of several machines,\nwhich are files *.json from --json");
  sim->add_option("--corpus", flags->corpus,
                  "first run the cases of this folder, see `corpus`; of several\nmachines, only part 0 does");
  sim->add_flag("--keep-going", flags->keep_going, "do not stop at the first failure");
  sim->add_flag("--verify", flags->verify, "run every seed twice and compare the trace hashes");
  sim->add_option("--branch", flags->branch, "fork up to this many more runs per seed, at rare events")
      ->capture_default_str();
  sim->add_flag("--guided", flags->guided,
                "branch at combinations of role, operation and fault that were rare in\nearlier seeds; the branches "
                "then depend on the first seed and on -j")
      ->needs("--branch");
  sim->add_flag("--black-box-only", flags->black_box_only, "check only what clients see, not the state of the servers");
  sim->add_option("--out", flags->out, "directory for the case files of failures")->capture_default_str();
  sim->add_option("--junit", flags->junit, "write a JUnit report to this file");
  sim->add_option("--history", flags->history,
                  "write what the clients of the first failure did to this file, for\n`check`; if nothing fails: "
                  "those of the first seed");
  sim->add_flag("--github", flags->github, "print failures as GitHub annotations as well");
  sim->add_flag("--json", flags->json, "print one JSON object on stdout and nothing else");
  add_settings(*sim, flags->settings);
  add_config(*sim, "MNEME_SIM_");
  sim->footer(fmt::format("Examples:\n  {0} sim\n  {0} sim {1} --seeds 1..20 --verify --set duration=10s", program,
                          harness.default_scenario()));
  sim->callback([flags, &run, &harness] { run = [flags, &harness] { return run_sim(*flags, harness); }; });
  add_sim_lane(app, run, harness);
  add_sim_hashes(app, run, harness);
}

}  // namespace mneme::cmd
