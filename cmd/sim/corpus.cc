// mneme corpus: keeps cases that failed once, and runs them again.
#include "cmd/sim/corpus.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cmd/common/build_id.h"
#include "cmd/common/child_program.h"
#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/process.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/seed_lanes.h"
#include "cmd/sim/shrink.h"
#include "sim/run/nearby.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;

constexpr const char* kDefaultFolder = "corpus";

struct CorpusFlags {
  std::string folder = kDefaultFolder;
  std::vector<std::string> cases;
  unsigned jobs = 0;
  std::string junit;
  bool github = false;
  bool json = false;
  bool dry_run = false;
  bool no_shrink = false;
  uint32_t near = kDefaultRunsNear;
  std::string out = "cases";
};

struct Entry {
  std::string path;
  Case content;
};

struct Unreadable {
  std::string path;
  Error error;  // the message names the path
};

struct Corpus {
  std::vector<Entry> cases;  // the cheapest first
  std::vector<Unreadable> unreadable;
};

// Loads a case and fixes all its options, so that equal runs have equal options.
Result<Case> load_fixed(const Harness& harness, const std::string& path) {
  Case c = TRY(load_case(harness, path));
  c.recipe.options = TRY(c.recipe.options.expand(sim::Fate(c.recipe.seed)));
  return c;
}

// Returns a text that is equal for two cases of the same run, whatever their scenarios are called.
std::string identity(const Case& c) {
  Case run{.recipe = c.recipe, .black_box_only = c.black_box_only};
  run.recipe.scenario.clear();
  return to_text(run);
}

// kNotFound: the folder cannot be read. The default folder may be missing: git keeps no empty folders.
Result<Corpus> load_corpus(const Harness& harness, const std::string& folder) {
  std::set<std::string> paths;
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(folder, error))
    if (entry.path().extension() == ".case") paths.insert(entry.path());
  if (error && (folder != kDefaultFolder || error != std::errc::no_such_file_or_directory))
    return fail(ErrorCode::kNotFound, fmt::format("cannot read the folder {}: {}", folder, error.message()));
  Corpus corpus;
  for (const std::string& path : paths) {
    if (auto c = load_fixed(harness, path))
      corpus.cases.push_back({path, std::move(*c)});
    else
      corpus.unreadable.push_back({path, c.error()});
  }
  std::ranges::stable_sort(corpus.cases, {}, [](const Entry& entry) { return entry.content.cpu_ms; });
  return corpus;
}

std::string size_of(const Case& c) {
  if (c.cpu_ms == 0) return "size unknown";
  return fmt::format("{:>3} faults  {:>6} operations  {:>6} ms of CPU time", c.faults, c.operations, c.cpu_ms);
}

int list(const CorpusFlags& flags, const Harness& harness) {
  const auto corpus = load_corpus(harness, flags.folder);
  if (!corpus) return complain(kUsage, corpus.error().message);
  size_t names = 0;
  size_t properties = 0;
  for (const auto& [path, c] : corpus->cases) {
    names = std::max(names, printable(fs::path(path).stem().string()).size());
    properties = std::max(properties, printable(c.property).size());
  }
  for (const auto& [path, c] : corpus->cases)
    print_plain(stdout, "{:<{}}  {:<{}}  {}\n", printable(fs::path(path).stem().string()), names, printable(c.property),
                properties, size_of(c));
  for (const Unreadable& one : corpus->unreadable) complain(kUsage, one.error.message);
  return corpus->unreadable.empty() ? kOk : kUsage;
}

int run_all(const CorpusFlags& flags, const Harness& harness) {
  const auto result = run_corpus(harness, {flags.folder, flags.jobs, flags.json, flags.github, flags.near, flags.out});
  if (!result) return complain(kUsage, result.error().message);
  int exit = !result->failures.empty() ? kViolated : !result->inconclusive.empty() ? kInconclusive : kOk;
  if (interrupted && exit == kOk) exit = kInterrupted;
  std::vector<Problem> problems = result->inconclusive;
  if (interrupted) {
    problems.push_back(Problem::incomplete("the command was interrupted"));
  } else if (!result->healthy) {
    problems.push_back(Problem::incomplete("a worker process failed; this is a bug in the harness"));
    exit = complain(kHarness, problems.back().summary);
  }
  if (flags.github) annotate(problems, flags.json);
  if (flags.json)
    print_object({{"build", build_id()},
                  {"exit_code", exit},
                  {"cases", result->passed + result->failures.size() + result->inconclusive.size()},
                  {"passed", result->passed},
                  {"failed", result->failures.size()},
                  {"inconclusive", result->inconclusive.size()},
                  {"operations", result->operations},
                  {"faults", result->faults},
                  {"cpu_s", static_cast<double>(result->cpu_us) / 1e6},
                  {"runs_near", result->runs_near},
                  {"situation_reached", result->reached},
                  {"situation_not_reached", result->not_reached},
                  {"failures", to_json(result->failures)}});
  if (flags.junit.empty()) return exit;
  const auto written =
      write_junit(flags.junit, "corpus", fmt::format("{} cases passed", result->passed), result->failures, problems);
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

// Shrinks the case of the file `from`. On an error, prints it and returns the exit code.
std::expected<Case, int> shrink_for_corpus(const Case& c, const std::string& from, const Harness& harness) {
  char folder[] = "/tmp/mneme-corpus-XXXXXX";  // for the file that shrink_case() writes
  if (!::mkdtemp(folder)) return std::unexpected(complain(kIo, "cannot create a folder in /tmp"));
  ShrinkFlags flags;
  flags.what = from;
  flags.folder = folder;
  const auto done = shrink_case(c, flags);
  const Result<Case> small = done ? load_fixed(harness, done->path) : Result<Case>(c);
  std::error_code ignored;
  fs::remove_all(folder, ignored);
  if (interrupted) return std::unexpected(kInterrupted);
  if (!done) return std::unexpected(done.error());
  if (!small) return std::unexpected(complain(kHarness, small.error().message));
  return *small;
}

// Runs the case of the file `from` to see whether it fails and what it costs, and saves it in the corpus. With
// `shrink`, a case that fails is saved in its smallest form.
int add_case(Case c, const std::string& from, bool shrink, const CorpusFlags& flags, const Harness& harness) {
  // Runs of one seed with different options have the same name, so all but the first get a number.
  const std::string name = fs::path(flags.folder) / run_name(c.recipe);
  std::string to = name + ".case";
  for (int number = 2; fs::exists(to); ++number) {
    if (const auto other = load_fixed(harness, to); other && identity(*other) == identity(c)) {
      print_plain(stdout, "{} is in the corpus already: {}\n", printable(from), printable(to));
      return kOk;
    }
    to = fmt::format("{}-{}.case", name, number);
  }

  sim::RunHooks hooks;
  hooks.white_box = !c.black_box_only;
  show_progress(fmt::format("running {}", printable(from)));
  const SeedOutcome outcome = run_in_child(c.recipe, hooks);
  show_progress("");
  if (outcome.refused()) return complain(kUsage, safe_line(fmt::format("{}: {}", from, outcome.result.summary)));
  const bool fails = outcome.result.verdict == sim::RunVerdict::kFailed;
  if (!fails && c.property.empty())
    return complain(kUsage, fmt::format("{} does not fail, and names no property that it violated earlier; a corpus "
                                        "has only cases that failed once",
                                        from));
  if (fails && shrink) {
    const auto small = shrink_for_corpus(c, from, harness);
    if (small) return add_case(*small, from, false, flags, harness);
    if (small.error() != kNotReproduced) return small.error();  // a case that cannot be shrunk is added as it is
  }
  if (fails) {
    c.build = program_build();
    c.property = outcome.result.property;
  }
  c.trace_hash = 0;  // later builds have other hashes, for which `replay` would say that the case does not reproduce
  c.cpu_ms = static_cast<uint64_t>(outcome.cpu_us) / 1000 + 1;
  c.faults = outcome.result.faults;
  c.operations = outcome.result.operations;
  if (auto saved = save_case(to, c); !saved) return complain(kIo, saved.error().message);
  print_plain(stdout, "added {}: {} {}, {} ms of CPU time\n", printable(to), fails ? "violates" : "once violated",
              printable(c.property), c.cpu_ms);
  return kOk;
}

int add_cases(const CorpusFlags& flags, const Harness& harness) {
  int exit = kOk;
  for (const std::string& path : flags.cases) {
    const auto c = load_fixed(harness, path);
    const int one = c ? add_case(*c, path, !flags.no_shrink && !c->recipe.edits.written, flags, harness)
                      : complain(kUsage, c.error().message);
    if (one == kInterrupted) return one;
    if (one != kOk) exit = one;
  }
  return exit;
}

int prune(const CorpusFlags& flags, const Harness& harness) {
  const auto corpus = load_corpus(harness, flags.folder);
  if (!corpus) return complain(kUsage, corpus.error().message);
  int exit = kOk;
  auto remove = [&](const std::string& path, const std::string& why) {
    std::error_code error;
    if (!flags.dry_run) fs::remove(path, error);
    if (error)
      exit = complain(kIo, fmt::format("cannot remove {}: {}", path, error.message()));
    else
      print_plain(stdout, "{} {}\n", flags.dry_run ? "would remove" : "removed", printable(why));
  };
  for (const auto& [path, error] : corpus->unreadable) {
    // A damaged file, or a case of another program, may still be of use.
    if (error.code == ErrorCode::kUnsupported)
      remove(path, error.message);
    else
      exit = complain(kUsage, "not removed: " + error.message);
  }
  std::map<std::string, std::string> paths;  // of the cases that stay, by identity
  for (const auto& [path, c] : corpus->cases)
    if (const auto [first, added] = paths.emplace(identity(c), path); !added)
      remove(path, fmt::format("{}: the same run as {}", path, first->second));
  return exit;
}

// Adds the verdict of a case whose own run has not failed.
void judge_near(const Entry& entry, const sim::RunResult& own, const CorpusRequest& request, CorpusResult& result) {
  const auto& [path, c] = entry;
  TrialPool pool(c.black_box_only, request.jobs);
  pool.begin("searching near " + printable(path));
  sim::Nearby nearby = sim::search_nearby(c.recipe, own, c.property, request.near, std::ref(pool));
  show_progress("");
  result.runs_near += nearby.runs;
  result.cpu_us += pool.cpu_us();
  if (nearby.failing) {
    Failure failure{.outcome = {.seed = c.recipe.seed, .result = std::move(nearby.failed)},
                    .name = fs::path(path).stem()};
    failure.outcome.result.details.insert(0, fmt::format("{} itself no longer fails, but a run near it does\n", path));
    failure.case_path = fs::path(request.out) / (failure.name + "-near.case");
    failure.replay = fmt::format("{} replay {}", program, shell_word(failure.case_path));
    const Case near{*nearby.failing, program_build(), c.property, failure.outcome.result.trace_hash, c.black_box_only};
    if (const auto saved = save_case(failure.case_path, near); !saved) complain(kIo, saved.error().message);
    report_failure(failure, c.recipe, request.json, request.github);
    result.failures.push_back(std::move(failure));
  } else if (own.verdict == sim::RunVerdict::kInconclusive) {
    result.inconclusive.push_back(Problem::inconclusive(path, own.summary));
    if (!request.json) print_plain(stdout, "INCONCLUSIVE {}: {}\n", printable(path), printable(own.summary));
  } else if (!pool.stopped()) {
    ++result.passed;
    result.reached += nearby.has_cues && nearby.unreached.empty();
    if (nearby.unreached.empty()) return;
    result.not_reached.push_back(path);
    if (!request.json)
      print_plain(stdout, "{} passes, but its situation was not reached: no run came to {}\n", printable(path),
                  printable(fmt::format("{}", fmt::join(nearby.unreached, ", or to "))));
  }
}

void print_corpus_summary(const CorpusResult& result, uint64_t count) {
  const uint64_t done = result.passed + result.failures.size() + result.inconclusive.size();
  print_plain(stdout, "{}\n",
              verdicts_in_words("corpus", {.passed = result.passed,
                                           .failed = result.failures.size(),
                                           .inconclusive = result.inconclusive.size(),
                                           .not_run = count - done}));
  if (done > 0)
    print_plain(stdout, "  {} operations checked; {} faults; {} runs near the cases; {:.1f} s of CPU time\n",
                grouped(result.operations), grouped(result.faults), grouped(result.runs_near),
                static_cast<double>(result.cpu_us) / 1e6);
  if (const uint64_t with_cues = result.reached + result.not_reached.size())
    print_plain(stdout, "  the situation was reached in {} of the {} passed cases that are tied to changes of files\n",
                result.reached, with_cues);
}

}  // namespace

Result<CorpusResult> run_corpus(const Harness& harness, const CorpusRequest& request) {
  const std::string& folder = request.folder;
  const Corpus corpus = TRY(load_corpus(harness, folder));
  if (!corpus.unreadable.empty()) {
    Error error = corpus.unreadable.front().error;
    if (error.code == ErrorCode::kUnsupported)
      error.message += fmt::format("; '{} corpus prune' removes such cases", program);
    return std::unexpected(error);
  }
  const uint64_t count = corpus.cases.size();
  if (count == 0) {
    const std::string sentence =
        fmt::format("the folder {} has no files *.case, so no case is checked", printable(folder));
    // A project begins without cases, and its CI runs the default corpus from the first day on.
    if (folder != kDefaultFolder) return fail(ErrorCode::kNotFound, sentence);
    complain(kOk, sentence);
  }
  const LanePlan plan{
      .run = [&](uint64_t number) { return corpus.cases[number].content; },
      .first = 0,
      .last = count - 1,
      .lanes = static_cast<unsigned>(std::min<uint64_t>(request.jobs ? request.jobs : usable_cores(), count))};
  CorpusResult result;
  std::string refusal;                        // see SeedOutcome::refused()
  std::map<uint64_t, sim::RunResult> others;  // of the cases that have not failed, by number
  auto take = [&](SeedOutcome outcome) {
    show_progress("");
    const auto& [path, c] = corpus.cases[outcome.number];
    if (outcome.refused()) {
      refusal = safe_line(fmt::format("{}: {}", path, outcome.result.summary));
      return false;
    }
    result.operations += outcome.result.operations;
    result.faults += outcome.result.faults;
    result.cpu_us += outcome.cpu_us;
    if (outcome.result.verdict != sim::RunVerdict::kFailed) {
      others[outcome.number] = std::move(outcome.result);
    } else {
      result.failures.push_back({.outcome = std::move(outcome),
                                 .name = fs::path(path).stem(),
                                 .case_path = path,
                                 .replay = fmt::format("{} replay {}", program, path)});
      report_failure(result.failures.back(), c.recipe, request.json, request.github);
    }
    return true;
  };
  result.healthy = run_lanes(plan, take, [&] {
    const uint64_t failed = result.failures.size();
    log_progress(fmt::format("{} of {} cases, {} failed", others.size() + failed, count, failed));
    return !interrupted;
  });
  show_progress("");
  if (!refusal.empty()) return fail(ErrorCode::kInvalid, refusal);
  for (const auto& [number, own] : others) judge_near(corpus.cases[number], own, request, result);
  std::ranges::sort(result.inconclusive, {}, &Problem::name);
  std::ranges::sort(result.failures, {}, &Failure::case_path);
  if (!request.json) print_corpus_summary(result, count);
  return result;
}

void add_corpus(CLI::App& app, Run& run, const Harness& harness) {
  CLI::App* corpus = app.add_subcommand("corpus", "Keep cases that failed once, and run them again");
  corpus->require_subcommand(1);
  corpus->footer(fmt::format("Examples:\n  {0} corpus list\n  {0} corpus run", program));
  const auto flags = std::make_shared<CorpusFlags>();
  auto add = [&](const char* name, const char* what, const char* examples,
                 int (*execute)(const CorpusFlags&, const Harness&)) {
    CLI::App* one = corpus->add_subcommand(name, what);
    one->add_option("--dir", flags->folder, "folder of the corpus")->check(local_path())->capture_default_str();
    one->footer(fmt::format(fmt::runtime(examples), program, harness.systems.front().name, harness.failing_seed));
    one->callback(
        [flags, execute, &run, &harness] { run = [flags, execute, &harness] { return execute(*flags, harness); }; });
    return one;
  };
  add("list", "List the cases, the cheapest first", "Examples:\n  {0} corpus list\n  {0} corpus list --dir corpus",
      list);
  CLI::App* all = add("run", "Run all cases; each one that fails is a failure",
                      "Examples:\n  {0} corpus run\n  {0} corpus run -j 4 --junit corpus.xml", run_all);
  all->add_option("-j,--jobs", flags->jobs, "number of processes; default: one per core that the process may use")
      ->check(CLI::Range(1, 1024));
  all->add_option("--near", flags->near, "most runs near a shrunk case that passes; 0: none")
      ->check(CLI::Range(0, 10'000))
      ->capture_default_str();
  all->add_option("--out", flags->out, "directory for the case of a run near a case, if that run fails")
      ->check(local_path())
      ->capture_default_str();
  all->add_option("--junit", flags->junit, "write a JUnit report to this file");
  all->add_flag("--github", flags->github, "print failures as GitHub annotations as well");
  all->add_flag("--json", flags->json, "print one JSON object on stdout and nothing else");
  CLI::App* adding = add("add", "Add cases that failed once; shrink those that still fail",
                         "Examples:\n  {0} sim --seed {2}\n  {0} corpus add cases/{1}-7.case", add_cases);
  adding->add_option("CASE", flags->cases, "case files that sim wrote")->required();
  adding->add_flag("--no-shrink", flags->no_shrink, "keep the cases as they are; a case with a [plan] is never shrunk");
  add("prune", "Remove duplicates, and cases whose format or options this build does not know",
      "Examples:\n  {0} corpus prune --dry-run\n  {0} corpus prune", prune)
      ->add_flag("--dry-run", flags->dry_run, "show what would be removed; remove nothing");
  for (CLI::App* one : corpus->get_subcommands({})) add_config(*one, "MNEME_CORPUS_");
}

}  // namespace mneme::cmd
