// mneme explain: tells what happened in a failing run, in words and as a page.
#include "cmd/explain/explain.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <nlohmann/json.hpp>

#include "cmd/common/colors.h"
#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/program_build.h"
#include "cmd/common/text_layout.h"
#include "cmd/explain/inquiry.h"
#include "cmd/explain/losses.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/watch/crash_report.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kScreenLines = 25;
constexpr size_t kLossLines = 5;  // that losses may take even if steps are left out for them
constexpr size_t kLineWidth = 100;

std::string needs(const Explained& what) {
  return (what.complete ? "" : "at most ") + share_of_plan(what.needed, what.planned, what.run);
}

std::string cut(std::string_view text, size_t width = kLineWidth) {
  const std::string line = printable(text);
  return line.size() > width ? line.substr(0, width - 3) + "..." : line;
}

size_t count_lines(std::string_view text) { return static_cast<size_t>(std::ranges::count(text, '\n')); }

// A line for each step. A note stands at the right, or on a line of its own if there is no room.
std::string text_of(const std::vector<Step>& steps, const Colors& c) {
  size_t width = 0, digits = 0;
  for (const Step& step : steps) {
    width = std::max(width, step.machine.size());
    digits = std::max(digits, format_seconds(step.at).size());
  }
  std::string text;
  for (const Step& step : steps) {
    const std::string begin =
        fmt::format("    {:>{}}  {:<{}}  ", format_seconds(step.at), digits, printable(step.machine), width);
    std::string line = wrapped(begin + cut(step.text, 2 * kLineWidth), begin.size());
    if (!step.note.empty()) {
      const size_t used = line.size() - (line.rfind('\n') + 1);
      const bool fits = used + 2 + step.note.size() <= kLineWidth;
      line += fmt::format("{}{:>{}}", fits ? "" : "\n", cut(step.note), fits ? kLineWidth - used : kLineWidth);
    }
    text += fmt::format("{}{}{}\n", step.kind == Step::Kind::kOperation ? c.bold : "", line, c.reset);
  }
  return text;
}

// Leaves out the least important steps, of these the earliest, until the text has at most `lines` lines.
std::string most_important(const std::vector<Step>& all, size_t lines, const Colors& c) {
  std::vector<Step> steps = all;
  auto text = [&] {
    return text_of(steps, c) +
           (steps.size() < all.size() ? fmt::format("    and {} more\n", all.size() - steps.size()) : "");
  };
  while (steps.size() > lines || (!steps.empty() && count_lines(text()) > lines))
    steps.erase(std::ranges::min_element(steps, {}, &Step::kind));
  return text();
}

void print_story(const Explained& what, const sim::RunResult& result, const Story& story,
                 const std::optional<Decision>& decision, const std::string& html) {
  constexpr size_t kThreeLines = 260;
  const Colors c = colors_for(STDOUT_FILENO);
  std::string where = story.parts.empty() ? "" : printable(fmt::format(", {}", fmt::join(story.parts, ", ")));
  if (!story.keys.empty())
    where = printable(fmt::format(", key{} {}", story.keys.size() > 1 ? "s" : "", fmt::join(story.keys, ", ")));
  const std::string head =
      fmt::format("{}FAIL{} {}   {}{}{}{}\n{}\n", c.red, c.reset, name_of(what.c.recipe.seed, what.c.recipe.branches),
                  c.bold, result.property, c.reset, where, wrapped("  " + cut(result.summary, kThreeLines), 2));
  std::string foot;
  if (result.evidence.empty()) {
    foot = indented(story.lines_that_concern(result.details));
    // A stack, the output of a program, or a list under a heading says more than the story.
    const bool has_heading = result.details.substr(0, result.details.find('\n')).ends_with(':');
    const size_t most = has_heading || is_crash(result) || what.c.recipe.system->has_guests ? 12 : 4;
    const bool is_cut = count_lines(foot) > most;
    while (count_lines(foot) > most) foot.resize(foot.rfind('\n', foot.size() - 2) + 1);
    if (is_cut) foot += "    ...\n";
  } else if (!result.evidence.front().dependency.empty()) {
    foot = "  the cycle:\n" + result.details;
  }
  const size_t after_details = foot.size();
  if (what.race) foot += race_text(*what.race);
  if (!result.cause.empty())
    foot += fmt::format("{}{}{}\n", c.bold, wrapped("  why: " + cut(result.cause, kThreeLines), 4), c.reset);
  foot += fmt::format("  needs {}\n", needs(what));
  if (!what.c.recipe.system->definition.empty() && result.stalls.empty() && result.faults == 0)
    foot += "  the test fails even if each thread runs until it waits; does it pass outside of the simulator?\n";
  if (decision) foot += cut("  " + in_words(*decision)) + "\n";
  if (decision && decision->neighbour)
    foot += wrapped(fmt::format("  the nearest run that passes differs first at {}: {}",
                                format_seconds(decision->neighbour->at), cut(decision->neighbour->text)),
                    4) +
            "\n";
  if (!what.race && what.needed.stalls > 0 && what.c.recipe.edits.stalls)
    foot += "  so many stalls tell no story; to go on, shrink the small case\n";
  if (!what.complete) foot += "  the time was up before the search had ended; --within and --for allow more\n";
  foot += fmt::format("  see   {} replay {} --trace\n", program, printable(what.path));
  if (what.needed.items() == 0 && what.planned.items() > 0 && decision && !decision->at)
    foot += fmt::format("        {} replay {} --options   an option may be the cause\n", program, printable(what.path));
  if (what.c.recipe.system->has_guests)
    foot += fmt::format("        {} replay {} -v   with the programs' output\n", program, printable(what.path));
  if (!html.empty()) foot += fmt::format("  page  {}\n", printable(html));
  const size_t taken = std::min(count_lines(head + text_of(story.steps, c) + foot), kScreenLines);
  foot.insert(after_details, losses_text(what.run, story, std::max(kScreenLines - taken, kLossLines)));
  const size_t of_race = what.race ? count_lines(race_text(*what.race)) : 0;  // it takes no room from the steps
  const size_t used = std::min(count_lines(head + foot) - of_race, kScreenLines);
  print_plain(stdout, "{}{}{}", head, most_important(story.steps, kScreenLines - used, c), foot);
}

nlohmann::ordered_json to_json(const Explained& what, const sim::RunResult& result, const Story& story,
                               const std::optional<Decision>& decision) {
  auto steps = nlohmann::ordered_json::array();
  for (const Step& step : story.steps)
    steps.push_back({{"s", static_cast<double>(step.at) / 1e9},
                     {"kind", name_of(step.kind)},
                     {"machine", step.machine},
                     {"text", step.text},
                     {"note", step.note}});
  auto probability = nlohmann::ordered_json::array();
  if (decision)
    for (const auto& [at, share] : decision->probability) probability.push_back({static_cast<double>(at) / 1e9, share});
  auto properties = nlohmann::ordered_json::array();
  for (const sim::AssertionCount& one : result.assertions)
    properties.push_back({{"message", one.message},
                          {"kind", one.kind},
                          {"times_true", one.times_true},
                          {"times_false", one.times_false}});
  return {{"case", what.path},
          {"seed", what.c.recipe.seed},
          {"property", result.property},
          {"keys", story.keys},
          {"summary", result.summary},
          {"why", result.cause},
          {"faults", what.needed.faults},
          {"operations", what.needed.operations},
          {"stalls", what.needed.stalls},
          {"from",
           {{"faults", what.planned.faults}, {"operations", what.planned.operations}, {"stalls", what.planned.stalls}}},
          {"race", to_json(what.race)},
          {"decided", to_json(decision ? decision->at : std::nullopt)},
          {"neighbour", to_json(decision ? decision->neighbour : std::nullopt)},
          {"probability", probability},
          {"steps", steps},
          {"power_losses", losses_json(what.run, story)},
          {"details", result.details},
          {"properties", properties},
          {"complete", what.complete}};
}

int run_explain(const ExplainFlags& flags, const Harness& harness) {
  auto found = find_case_to_shrink(flags, harness);
  if (!found) return found.error();
  const auto explained = inquire(*found, flags);
  if (!explained) return explained.error();
  const Explained& what = *explained;
  const sim::RunResult& result = what.run.outcome.result;
  const Story& story = what.story;
  const std::optional<Decision>& decision = what.decision;
  nlohmann::ordered_json json = to_json(what, result, story, decision);
  if (!flags.html.empty()) {
    nlohmann::ordered_json head = json;
    head["decision"] = decision ? in_words(*decision) : "";
    head["needs"] = needs(what);
    head["replay"] = fmt::format("{} replay {} --trace", program, what.path);
    head["build"] = program_build();
    std::ofstream file(flags.html, std::ios::trunc);
    file << explain_page(what.run, what.passing ? &*what.passing : nullptr, story, std::move(head));
    file.close();
    if (!file) return complain(kIo, fmt::format("cannot write {}", flags.html));
    json["html"] = flags.html;
  }
  if (flags.json)
    print_object(json);
  else
    print_story(what, for_display(result), story, decision, flags.html);
  return kViolated;
}

}  // namespace

void add_explain(CLI::App& app, Run& run, const Harness& harness) {
  auto flags = std::make_shared<ExplainFlags>();
  CLI::App* explain = app.add_subcommand("explain", "Tell what happened in a failing run, in words and as a page");
  add_shrink_flags(*explain, *flags, harness);
  explain->add_option("--html", flags->html, "also write a page with a diagram of the messages to this file");
  explain->add_option("--within", flags->within,
                      "end within this time, with what is known by then; default: 2m more than --for");
  add_config(*explain, "MNEME_EXPLAIN_");
  explain->footer(fmt::format("Examples:\n  {0} explain {1}\n  {0} explain cases/{2}-7-small.case --html report.html",
                              program, harness.failing_seed, harness.default_scenario()));
  explain->callback([flags, &run, &harness] { run = [flags, &harness] { return run_explain(*flags, harness); }; });
}

}  // namespace mneme::cmd
