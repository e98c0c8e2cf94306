// mneme shrink: finds the smallest case that fails like a given seed or case.
#include "cmd/sim/shrink.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cmd/common/colors.h"
#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/local_path.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/explain/calls.h"
#include "cmd/explain/decision.h"
#include "cmd/explain/race.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/seed_lanes.h"
#include "cmd/sim/trial_pool.h"
#include "core/base/text.h"
#include "sim/run/necessity.h"

namespace mneme::cmd {

namespace {

constexpr size_t kColumns = 100;

// Prints lines in the order of their times, and at most 20 of them.
void print_timed(const std::multimap<sim::WorldTime, std::string>& lines) {
  constexpr size_t kMost = 20;
  size_t shown = 0;
  for (const auto& [at, text] : lines) {
    if (++shown > kMost) break;
    print_plain(stdout, "{}\n", wrapped(fmt::format("    {:>9}  {}", format_seconds(at), printable(text)), 17));
  }
  if (lines.size() > kMost) print_plain(stdout, "    and {} more\n", lines.size() - kMost);
}

// Prints the operations that show the violation, with their replies. Without such operations: what the run reported.
void print_evidence(const sim::RunResult& result, const Story& story) {
  size_t call = 0;
  size_t reply = 0;
  for (const sim::Evidence& one : result.evidence) {
    call = std::max(call, std::min<size_t>(one.text.size(), 40));
    reply = std::max(reply, std::min<size_t>(one.reply.size(), 20));
  }
  std::multimap<sim::WorldTime, std::string> lines;
  for (const sim::Evidence& one : result.evidence) {
    std::string line = fmt::format("{:<{}}  -> {}", one.text, call, one.reply.empty() ? "?" : one.reply);
    if (!one.possible.empty()) line = fmt::format("{:<{}}  possible: {}", line, call + 5 + reply, one.possible);
    if (!one.note.empty()) line = fmt::format("{:<{}}  {}", line, call + 5 + reply, one.note);
    if (one.dependency.empty()) lines.emplace(one.called, std::move(line));  // the details show a cycle in its order
  }
  print_timed(lines);
  if (lines.empty()) print_plain(stdout, "{}", indented(story.lines_that_concern(result.details)));
}

// Prints the faults and operations that the failure needs.
void print_needed(const sim::Shrunk& shrunk, const RecordedRun& run, const sim::Necessity& notes) {
  print_plain(stdout, "  needs {}\n", share_of_plan(notes.needed, shrunk.from, run));
  const sim::Draft plan(shrunk.recipe);
  std::multimap<sim::WorldTime, std::string> lines;
  auto add = [&](sim::WorldTime at, const std::string& text, const std::string& note) {
    lines.emplace(at, note.empty() ? text : fmt::format("{:<40}  {}", text, note));
  };
  for (size_t i = 0; i < plan.faults.size(); ++i)
    add(plan.faults[i]->at, fault_in_words(as_struck(run, *plan.faults[i])), notes.faults[i]);
  for (size_t i = 0; const Performed& op : as_performed(run, plan.operations, INT64_MAX))
    add(op.at, op.client + " " + op.text, notes.operations[i++]);
  for (const LogLine& line : run.lines)
    if (line.area == "thread" && line.text.starts_with(line.event.part + " stalls ")) add(line.at, line.text, "");
  print_timed(lines);
}

std::string script_path(const SmallCase& done) { return std::filesystem::path(done.path).replace_extension("txt"); }

void print_text(const SmallCase& done, const RecordedRun& run, const sim::Necessity& notes,
                const std::optional<Decision>& decision) {
  const sim::RunResult result = for_display(run.outcome.result);
  const sim::Recipe& recipe = done.shrunk.recipe;
  const std::string path = printable(done.path);
  std::set<std::string> keys;
  for (const sim::Evidence& one : result.evidence)
    if (!one.key.empty()) keys.insert(one.key);
  std::string what = result.property;
  if (!keys.empty()) what += fmt::format(", key{} {}", keys.size() > 1 ? "s" : "", fmt::join(keys, ", "));
  const std::string title = fmt::format("{} {}    ", printable(recipe.scenario), name_of(recipe.seed, {}));
  const Colors colors = colors_for(STDOUT_FILENO);
  const size_t used = std::string_view("FAIL ").size() + title.size() + what.size();
  const bool fits = used + 2 + path.size() <= kColumns;
  print_plain(stdout, "{}FAIL{} {}{}{}{}{:>{}}\n", colors.red, colors.reset, title, colors.bold, what, colors.reset,
              fits ? path : "", fits ? kColumns - used : 0);
  print_plain(stdout, "{}\n", wrapped("  " + result.summary, 2));
  print_evidence(result, tell(run));
  if (!result.cause.empty()) print_plain(stdout, "{}\n", wrapped("  why: " + result.cause, 4));
  print_needed(done.shrunk, run, notes);
  if (decision) print_plain(stdout, "{}\n", wrapped("  " + printable(in_words(*decision)), 4));
  print_plain(stdout, "  found in {} runs, {:.1f} s of CPU time{}\n", done.runs, done.cpu_s,
              done.shrunk.complete ? "" : "; the search reached its limit, so a smaller case may exist");
  if (!result.script.empty()) print_plain(stdout, "  script   {}\n", printable(script_path(done)));
  print_plain(stdout, "  replay   {0} replay {1} --trace\n  see      {0} explain {1} --html report.html\n", program,
              path);
}

int run_shrink(const ShrinkFlags& flags, const Harness& harness) {
  const auto original = find_case_to_shrink(flags, harness);
  if (!original) return original.error();
  const auto done = shrink_case(*original, flags);
  if (!done) return done.error();
  const sim::Shrunk& shrunk = done->shrunk;
  TrialPool pool(original->black_box_only, flags.jobs);
  pool.begin("recording the small case");
  const std::optional<RecordedRun> run = record_run(shrunk.recipe, pool);
  if (!run) return kInterrupted;
  const auto end = done->stopped ? TrialPool::Clock::now() : TrialPool::kNoEnd;
  pool.begin("finding when the failure was decided", end);
  const std::optional<Decision> decision =
      is_decided_by_stalls(*run, shrunk.recipe) ? std::nullopt : find_decision(*run, tell(*run), shrunk.recipe, pool);
  show_progress("");
  if (flags.json) {
    print_object({{"case", done->path},
                  {"property", done->small.property},
                  {"faults", shrunk.to.faults},
                  {"operations", shrunk.to.operations},
                  {"stalls", shrunk.to.stalls},
                  {"decisions", shrunk.disturbances},
                  {"from", {{"faults", shrunk.from.faults}, {"operations", shrunk.from.operations}}},
                  {"decided", to_json(decision ? decision->at : std::nullopt)},
                  {"complete", shrunk.complete},
                  {"runs", done->runs},
                  {"cpu_s", done->cpu_s}});
    return interrupted ? kInterrupted : kViolated;
  }
  if (run->outcome.result.verdict == sim::RunVerdict::kPassed)
    return complain(
        kViolated,
        printable(done->path) +
            " fails only in some of its runs; look for a use of freed or uninitialised memory with a sanitizer");
  pool.begin("leaving out each fault and operation", end);
  const sim::Necessity notes = sim::find_necessity(sim::Draft(shrunk.recipe), run->outcome.result, std::ref(pool));
  show_progress("");
  print_text(*done, *run, notes, decision);
  return interrupted ? kInterrupted : kViolated;
}

}  // namespace

std::expected<Case, int> find_case_to_shrink(const ShrinkFlags& flags, const Harness& harness) {
  auto found = find_case(harness, flags.what, flags.scenario, flags.settings);
  if (!found) return std::unexpected(complain(kUsage, found.error().message));
  if (const auto options = found->recipe.options.expand(sim::Fate(found->recipe.seed)); !options)
    return std::unexpected(complain(kUsage, options.error().message));
  return *found;
}

std::expected<std::optional<Duration>, int> parse_time_limit(std::string_view flag, const std::string& text) {
  constexpr Duration kLongest = std::chrono::years(10);  // so that sums of times do not overflow
  if (text.empty()) return std::nullopt;
  const auto limit = parse_duration(text);
  if (!limit) return std::unexpected(complain(kUsage, limit.error().message));
  if (*limit == 0) return std::unexpected(complain(kUsage, fmt::format("{} must be longer than 0s", flag)));
  return std::min(Duration(*limit), kLongest);
}

int complain_unless_failed(const std::string& what, const SeedOutcome& outcome) {
  const sim::RunResult& result = outcome.result;
  if (result.verdict == sim::RunVerdict::kFailed) return kOk;
  if (outcome.refused()) return complain(kUsage, safe_line(result.summary));
  const std::string name = (std::filesystem::exists(what) ? "" : "seed ") + what;
  if (result.verdict == sim::RunVerdict::kPassed) return complain(kNotReproduced, name + " does not fail");
  return complain(kInconclusive, safe_line(fmt::format("{} is inconclusive: {}", name, result.summary)));
}

std::optional<sim::Shrunk> search_smaller(const Case& c, const sim::RunResult& failed, TrialPool& pool,
                                          TrialPool::Clock::time_point end) {
  pool.begin("shrinking", end);
  auto shrunk = sim::shrink(c.recipe, failed, std::ref(pool), [&](sim::PlanSize size) {
    const std::string operations =
        size.operations == 0 ? "" : fmt::format(" and {} operations", grouped(size.operations));
    const std::string stalls = size.stalls == 0 ? "" : fmt::format(" and {} stalls", grouped(size.stalls));
    pool.begin(fmt::format("shrinking: {} faults{}{} left", size.faults, operations, stalls), end);
  });
  show_progress("");
  return shrunk;
}

int complain_of_exact_timing(const std::string& what) {
  return complain(kNotReproduced,
                  what + " fails only with exactly its latencies and timeouts, so nothing can be left out");
}

std::expected<SmallCase, int> save_small_case(const Case& c, const sim::Shrunk& shrunk, const sim::RunResult& result,
                                              const std::string& folder) {
  SmallCase done{.small = c, .shrunk = shrunk};
  done.small.shrunk_from = c.shrunk_from.value_or(shrunk.from);
  done.small.recipe = shrunk.recipe;
  done.small.build = program_build();
  done.small.property = result.property;
  done.small.trace_hash = result.trace_hash;
  done.path = std::filesystem::path(folder) / (run_name(done.small.recipe) + "-small.case");
  Result<void> saved = save_case(done.path, done.small);
  if (saved && !result.script.empty()) saved = save_text(script_path(done), result.script);
  if (!saved) return std::unexpected(complain(kIo, saved.error().message));
  return done;
}

std::expected<SmallCase, int> shrink_case(const Case& c, const ShrinkFlags& flags) {
  const auto limit = parse_time_limit("--for", flags.limit);
  if (!limit) return std::unexpected(limit.error());
  const auto end = *limit ? TrialPool::Clock::now() + **limit : TrialPool::kNoEnd;

  TrialPool pool(c.black_box_only, flags.jobs);
  pool.begin("running the case");
  const std::optional<SeedOutcome> original = pool.run(c.recipe);
  if (!original) return std::unexpected(kInterrupted);
  if (const int exit = complain_unless_failed(flags.what, *original)) return std::unexpected(exit);

  const auto shrunk = search_smaller(c, original->result, pool, end);
  if (interrupted && !shrunk) return std::unexpected(kInterrupted);
  if (pool.stopped() && !shrunk)
    return std::unexpected(complain(kUsage, fmt::format("--for {} is too short for a single attempt", flags.limit)));
  if (!shrunk) return std::unexpected(complain_of_exact_timing(flags.what));

  pool.begin("running the small case");
  const std::optional<SeedOutcome> last = pool.run(shrunk->recipe);
  if (!last) return std::unexpected(kInterrupted);
  auto done = save_small_case(c, *shrunk, last->result, flags.folder);
  if (!done) return done;
  done->runs = pool.runs();
  done->cpu_s = static_cast<double>(pool.cpu_us()) / 1e6;
  done->stopped = pool.stopped();
  return done;
}

void add_shrink_flags(CLI::App& command, ShrinkFlags& flags, const Harness& harness) {
  command.add_option("CASE", flags.what, "a seed, or a case file that sim wrote")->required();
  command.add_option("--scenario", flags.scenario, "scenario of the seed")->default_str(harness.default_scenario());
  add_settings(command, flags.settings);
  command.add_option("--for", flags.limit,
                     "stop shrinking after this time, such as 60s, with the smallest case so far");
  command.add_option("-j,--jobs", flags.jobs, "number of processes; default: one per core")->check(CLI::Range(1, 1024));
  command.add_option("--out", flags.folder, "directory for the small case")->check(local_path())->capture_default_str();
  command.add_flag("--json", flags.json, "print one JSON object on stdout and nothing else");
}

void add_shrink(CLI::App& app, Run& run, const Harness& harness) {
  auto flags = std::make_shared<ShrinkFlags>();
  CLI::App* shrink = app.add_subcommand("shrink", "Find the smallest case that fails in the same way");
  add_shrink_flags(*shrink, *flags, harness);
  add_config(*shrink, "MNEME_SHRINK_");
  shrink->footer(fmt::format("Examples:\n  {0} shrink {1}\n  {0} shrink cases/{2}-7-small.case --for 60s", program,
                             harness.failing_seed, harness.default_scenario()));
  shrink->callback([flags, &run, &harness] { run = [flags, &harness] { return run_shrink(*flags, harness); }; });
}

}  // namespace mneme::cmd
