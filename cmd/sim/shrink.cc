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

#include "cmd/common/flags.h"
#include "cmd/common/plain_text.h"
#include "cmd/explain/decision.h"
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
void print_evidence(const sim::RunResult& result) {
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
    lines.emplace(one.called, std::move(line));
  }
  print_timed(lines);
  if (lines.empty()) print_plain(stdout, "{}", indented(result.details));
}

// Prints the faults and operations that the failure needs.
void print_needed(const sim::Shrunk& shrunk, const sim::Necessity& notes) {
  print_plain(stdout, "  needs {} of {} faults", grouped(shrunk.to.faults), grouped(shrunk.from.faults));
  if (shrunk.from.operations > 0)
    print_plain(stdout, " and {} of {} operations", grouped(shrunk.to.operations), grouped(shrunk.from.operations));
  print_plain(stdout, "\n");
  const sim::Draft plan(shrunk.recipe);
  std::multimap<sim::WorldTime, std::string> lines;
  auto add = [&](sim::WorldTime at, const std::string& text, const std::string& note) {
    lines.emplace(at, note.empty() ? text : fmt::format("{:<40}  {}", text, note));
  };
  for (size_t i = 0; i < plan.faults.size(); ++i) add(plan.faults[i]->at, plan.faults[i]->text(), notes.faults[i]);
  for (size_t i = 0; i < plan.operations.size(); ++i)
    add(plan.operations[i].at, plan.operations[i].text, notes.operations[i]);
  print_timed(lines);
}

void print_text(const SmallCase& done, const sim::RunResult& result, const sim::Necessity& notes,
                const std::optional<Decision>& decision) {
  const sim::Recipe& recipe = done.shrunk.recipe;
  const std::string path = printable(done.path);
  std::set<std::string> keys;
  for (const sim::Evidence& one : result.evidence) keys.insert(one.key);
  std::string what = result.property;
  if (!keys.empty()) what += fmt::format(", key{} {}", keys.size() > 1 ? "s" : "", fmt::join(keys, ", "));
  const std::string title = fmt::format("{} {}    ", printable(recipe.scenario), name_of(recipe.seed, {}));
  const Colors colors = colors_for(STDOUT_FILENO);
  const size_t used = std::string_view("FAIL ").size() + title.size() + what.size();
  const bool fits = used + 2 + path.size() <= kColumns;
  print_plain(stdout, "{}FAIL{} {}{}{}{}{:>{}}\n", colors.red, colors.reset, title, colors.bold, what, colors.reset,
              fits ? path : "", fits ? kColumns - used : 0);
  print_plain(stdout, "{}\n", wrapped("  " + result.summary, 2));
  print_evidence(result);
  if (!result.cause.empty()) print_plain(stdout, "{}\n", wrapped("  why: " + result.cause, 4));
  print_needed(done.shrunk, notes);
  if (decision) print_plain(stdout, "{}\n", wrapped("  " + printable(in_words(*decision)), 4));
  print_plain(stdout, "  found in {} runs, {:.1f} s of CPU time{}\n", done.runs, done.cpu_s,
              done.shrunk.complete ? "" : "; the search reached its limit, so a smaller case may exist");
  print_plain(stdout, "  replay   {0} replay {1} --trace\n  see      {0} explain {1} --html report.html\n", program,
              path);
}

int run_shrink(const ShrinkFlags& flags, const Harness& harness) {
  const auto original = find_case_to_shrink(flags, harness);
  if (!original) return original.error();
  const auto done = shrink_case(*original, flags);
  if (!done) return done.error();
  const sim::Shrunk& shrunk = done->shrunk;
  std::optional<Decision> decision;
  const RecordedRun run = record_run(shrunk.recipe, !original->black_box_only);
  if (!done->stopped) decision = find_decision(run, tell(run), done->small, flags.jobs);
  if (flags.json) {
    print_object({{"case", done->path},
                  {"property", done->small.property},
                  {"faults", shrunk.to.faults},
                  {"operations", shrunk.to.operations},
                  {"decisions", shrunk.disturbances},
                  {"from", {{"faults", shrunk.from.faults}, {"operations", shrunk.from.operations}}},
                  {"decided", to_json(decision ? decision->at : std::nullopt)},
                  {"complete", shrunk.complete},
                  {"runs", done->runs},
                  {"cpu_s", done->cpu_s}});
    return interrupted ? kInterrupted : kViolated;
  }
  TrialPool pool(original->black_box_only, flags.jobs,
                 done->stopped ? TrialPool::Clock::now() : TrialPool::Clock::time_point::max());
  const sim::RunResult& result = run.outcome.result;
  print_text(*done, for_display(result), sim::find_necessity(sim::Draft(shrunk.recipe), result, std::ref(pool)),
             decision);
  return interrupted ? kInterrupted : kViolated;
}

}  // namespace

int complain_of_inconclusive(const std::string& what, const sim::RunResult& result) {
  return complain(kInconclusive,
                  safe_line(fmt::format("{}{} is inconclusive: {}", std::filesystem::exists(what) ? "" : "seed ", what,
                                        result.summary)));
}

std::expected<Case, int> find_case_to_shrink(const ShrinkFlags& flags, const Harness& harness) {
  auto found = find_case(harness, flags.what, flags.scenario, flags.settings);
  if (!found) return std::unexpected(complain(kUsage, found.error().message));
  if (const auto options = found->recipe.options.expand(sim::Fate(found->recipe.seed)); !options)
    return std::unexpected(complain(kUsage, options.error().message));
  return *found;
}

std::expected<SmallCase, int> shrink_case(const Case& c, const ShrinkFlags& flags) {
  using Clock = TrialPool::Clock;
  Clock::time_point end = Clock::time_point::max();
  if (!flags.limit.empty()) {
    const auto limit = parse_duration(flags.limit);
    if (!limit || *limit == 0)
      return std::unexpected(complain(kUsage, limit ? "--for must be longer than 0s" : limit.error().message));
    end = Clock::now() + std::chrono::nanoseconds(*limit);
  }

  sim::RunHooks hooks;
  hooks.white_box = !c.black_box_only;
  const SeedOutcome original = run_in_child(c.recipe, hooks);
  const sim::RunResult& failed = original.result;
  if (original.refused()) return std::unexpected(complain(kUsage, safe_line(failed.summary)));
  if (failed.verdict == sim::RunVerdict::kInconclusive)
    return std::unexpected(complain_of_inconclusive(flags.what, failed));
  if (failed.verdict != sim::RunVerdict::kFailed && !original.crashed)
    return std::unexpected(
        complain(kNotReproduced,
                 fmt::format("{}{} does not fail", std::filesystem::exists(flags.what) ? "" : "seed ", flags.what)));

  TrialPool pool(c.black_box_only, flags.jobs, end);
  const auto shrunk = sim::shrink(c.recipe, failed, std::ref(pool), [&](sim::PlanSize size) {
    show_progress(fmt::format("{} faults and {} operations left after {} runs, {:.1f} s of CPU", size.faults,
                              size.operations, pool.runs(), static_cast<double>(pool.cpu_us()) / 1e6));
  });
  show_progress("");
  if (interrupted && !shrunk) return std::unexpected(kInterrupted);
  if (pool.stopped() && !shrunk)
    return std::unexpected(complain(kUsage, fmt::format("--for {} is too short for a single attempt", flags.limit)));
  if (!shrunk)
    return std::unexpected(complain(
        kNotReproduced,
        fmt::format("{} fails only with exactly its latencies and timeouts, so nothing can be left out", flags.what)));

  SmallCase done{.small = c, .shrunk = *shrunk};
  done.small.shrunk_from = c.shrunk_from.value_or(shrunk->from);
  done.small.recipe = done.shrunk.recipe;
  const SeedOutcome last = run_in_child(done.small.recipe, hooks);
  done.small.build = build_id();
  done.small.property = last.result.property;
  done.small.trace_hash = last.result.trace_hash;
  done.path = std::filesystem::path(flags.folder) / (run_name(done.small.recipe) + "-small.case");
  if (auto saved = save_case(done.path, done.small); !saved)
    return std::unexpected(complain(kIo, saved.error().message));
  done.runs = pool.runs() + 2;
  done.cpu_s = static_cast<double>(pool.cpu_us() + original.cpu_us + last.cpu_us) / 1e6;
  done.stopped = pool.stopped();
  return done;
}

void add_shrink_flags(CLI::App& command, ShrinkFlags& flags, const Harness& harness) {
  command.add_option("CASE", flags.what, "a seed, or a case file that sim wrote")->required();
  command.add_option("--scenario", flags.scenario, "scenario of the seed")->default_str(harness.default_scenario());
  add_settings(command, flags.settings);
  command.add_option("--for", flags.limit,
                     "stop shrinking after this time, such as 60s, with the smallest case so far");
  command.add_option("-j,--jobs", flags.jobs, "number of processes; default: one per core")->check(CLI::Range(1, 1024));
  command.add_option("--out", flags.folder, "directory for the small case")->capture_default_str();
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
