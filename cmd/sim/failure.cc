#include "cmd/sim/failure.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "cmd/common/child_program.h"
#include "cmd/common/colors.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/program_build.h"
#include "cmd/common/safe_line.h"
#include "cmd/common/text_layout.h"
#include "cmd/sim/case_file.h"
#include "cmd/sim/harness.h"

namespace mneme::cmd {

namespace {

// XML forbids most control characters, bytes that are not UTF-8, U+FFFE and U+FFFF. The output of a crashed process may
// have any of them.
std::string xml(std::string_view text) {
  std::string out;
  for (char c : plain_lines(text)) {
    if (c == '<' || c == '>' || c == '&' || c == '"')
      out += fmt::format("&#{};", static_cast<int>(c));
    else
      out += c;
    if (out.ends_with("\xef\xbf\xbe") || out.ends_with("\xef\xbf\xbf")) out.replace(out.size() - 3, 3, "?");
  }
  return out;
}

// Replaces the characters of `special` by their codes, as GitHub's workflow commands need it.
std::string without(std::string_view special, std::string_view text) {
  std::string out;
  for (char c : text)
    if (special.contains(c))
      out += fmt::format("%{:02X}", static_cast<int>(c));
    else
      out += c;
  return out;
}

std::string how_to_repeat(const Failure& f) {
  return fmt::format("replay: {}\ncase: {}", printable(f.replay),
                     f.case_path.empty() ? "not written" : printable(f.case_path));
}

std::string annotation(std::string_view title, std::string_view lines) {
  return fmt::format("::error title={}::{}\n", without("%:,", safe_line(title)), without("%\n", plain_lines(lines)));
}

void print_text(const Failure& failure, const sim::Recipe& recipe) {
  const Colors c = colors_for(STDOUT_FILENO);
  const SeedOutcome& o = failure.outcome;
  const sim::RunResult result = for_display(o.result);
  print_plain(stdout, "{}FAIL{} {}  {}{}{}\n", c.red, c.reset, name_of(o.seed, o.branches), c.bold, result.property,
              c.reset);
  print_plain(stdout, "  {}\n", result.summary);
  print_plain(stdout, "{}", indented(result.details));
  if (!result.cause.empty()) print_plain(stdout, "{}\n", wrapped("  why: " + result.cause, 4));
  if (!recipe.system->definition.empty() && !failure.case_path.empty())
    return print_plain(stdout, "  replay   {0} -v\n  why      {1} explain {2}\n", printable(failure.replay), program,
                       printable(shell_word(failure.case_path)));
  print_plain(stdout, "  recipe   build {}, scenario {}, {}\n", program_build(), printable(recipe.scenario),
              name_of(o.seed, o.branches));
  constexpr size_t kTwoLines = 180;  // more options would hide the failure
  const auto options = recipe.options.expand(sim::Fate(o.seed));
  const std::string drawn = options ? options->text() : "";
  if (!drawn.empty() && drawn.size() <= kTwoLines) print_plain(stdout, "{}\n", wrapped("           " + drawn, 11));
  print_plain(stdout, "  replay   {}\n", printable(failure.replay));
  print_plain(stdout, "           {} --trace     what happened, in about a hundred lines\n", printable(failure.replay));
  if (drawn.size() > kTwoLines)
    print_plain(stdout, "           {} --options   the options that the seed has drawn\n", printable(failure.replay));
  if (recipe.system->has_guests)
    print_plain(stdout, "           {} --at failure --export DIR     disks, threads and core files\n",
                printable(failure.replay));
}

}  // namespace

Problem Problem::diverged(uint64_t seed) {
  return {name_of(seed, {}), std::string(kDivergedKind), "two runs of this seed differ"};
}

Problem Problem::inconclusive(std::string name, std::string summary) {
  return {std::move(name), "inconclusive", std::move(summary)};
}

Problem Problem::incomplete(std::string summary) { return {"results", "incomplete", std::move(summary)}; }

std::string run_name(const sim::Recipe& recipe) {
  std::string name = recipe.system->name;
  const std::string scenario = std::filesystem::path(recipe.scenario).stem();  // it may be the path of a file
  if (scenario != name) name += "-" + scenario;
  name += fmt::format("-{}", recipe.seed);
  for (const sim::Branch& branch : recipe.branches) name += "-" + sim::to_text({branch});
  // CI systems refuse file names with colons or line breaks.
  std::ranges::replace_if(name, [](unsigned char c) { return c == ':' || c < ' '; }, '-');
  return name;
}

std::string github_annotation(const Failure& f) {
  const sim::RunResult& result = f.outcome.result;
  return annotation(f.name + " " + result.property, printable(result.summary) + "\n" + how_to_repeat(f));
}

void annotate(const std::vector<Problem>& problems, bool json) {
  for (const Problem& one : problems)
    std::fputs(annotation(one.name + " " + one.kind, printable(one.summary)).c_str(), json ? stderr : stdout);
}

void report_failure(const Failure& failure, const sim::Recipe& recipe, bool json, bool github) {
  if (!json) print_text(failure, recipe);
  if (github) fmt::print(json ? stderr : stdout, "{}", github_annotation(failure));
  std::fflush(stdout);
}

std::string verdicts_in_words(std::string_view title, const VerdictCounts& counts) {
  const Colors c = colors_for(STDOUT_FILENO);
  std::string words =
      fmt::format("{}: {}{} passed{}, {}{} failed{}, {} inconclusive", printable(title), c.green, counts.passed,
                  c.reset, counts.failed > 0 ? c.red : "", counts.failed, c.reset, counts.inconclusive);
  if (counts.diverged > 0) words += fmt::format(", {}{} diverged{}", c.red, counts.diverged, c.reset);
  if (counts.not_run > 0) words += fmt::format(", {} not run", counts.not_run);
  return words;
}

nlohmann::ordered_json to_json(const std::vector<Failure>& failures) {
  auto out = nlohmann::ordered_json::array();
  for (const Failure& f : failures) {
    out.push_back({{"seed", f.outcome.seed},
                   {"branches", sim::to_text(f.outcome.branches)},
                   {"property", f.outcome.result.property},
                   {"summary", f.outcome.result.summary},
                   {"details", f.outcome.result.details},
                   {"name", f.name},
                   {"case", f.case_path},
                   {"replay", f.replay},
                   {"cpu_s", static_cast<double>(f.outcome.cpu_us) / 1e6}});
    if (!f.core.empty()) out.back()["core"] = f.core;
  }
  return out;
}

void print_object(const nlohmann::ordered_json& object) {
  // A crashed process may have printed any bytes. Characters beyond ASCII are escaped, because some are controls.
  const std::string text = object.dump(-1, ' ', true, nlohmann::ordered_json::error_handler_t::replace) + "\n";
  std::fputs(text.c_str(), stdout);  // unlike fmt::print(), does not throw if the disk is full
}

Result<void> write_junit(const std::string& path, const std::string& group, const std::string& passed,
                         const std::vector<Failure>& failures, const std::vector<Problem>& problems,
                         const std::vector<std::string>& properties) {
  // These two kinds are verdicts, so each is a <failure>. The other problems leave the verdict open: <error>.
  const auto is_failure = [](const Problem& one) {
    return one.kind == Problem::kDivergedKind || one.kind == Problem::kUnmetKind;
  };
  const auto failed = static_cast<size_t>(std::ranges::count_if(problems, is_failure));
  const std::string suite = xml(printable(group));
  std::string text = fmt::format(
      "<?xml version=\"1.0\"?>\n<testsuite name=\"mneme sim {}\" tests=\"{}\" failures=\"{}\" errors=\"{}\">\n", suite,
      failures.size() + problems.size() + properties.size() + 1, failures.size() + failed, problems.size() - failed);
  for (const Failure& f : failures) {
    const sim::RunResult result = for_display(f.outcome.result);
    text += fmt::format(
        "  <testcase classname=\"{}\" name=\"{}\"><failure type=\"{}\" message=\"{}\">{}</failure></testcase>\n", suite,
        xml(printable(f.name)), xml(result.property), xml(result.summary),
        xml(fmt::format("property: {}\n{}\n\n{}", result.property, how_to_repeat(f), result.details)));
  }
  for (const Problem& one : problems)
    text += fmt::format("  <testcase classname=\"{}\" name=\"{}\"><{} type=\"{}\" message=\"{}\"/></testcase>\n", suite,
                        xml(printable(one.name)), is_failure(one) ? "failure" : "error", one.kind,
                        xml(printable(one.summary)));
  for (const std::string& message : properties)
    text += fmt::format("  <testcase classname=\"{}\" name=\"{}\"/>\n", suite, xml(printable(message)));
  text += fmt::format("  <testcase classname=\"{}\" name=\"{}\"/>\n</testsuite>\n", suite, xml(passed));
  return save_text(path, text);
}

Result<void> write_history(const std::string& path, const SeedOutcome& outcome) {
  if (outcome.result.history.empty())
    return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path,
                                            outcome.crashed ? "the history was lost when the run crashed"
                                                            : "this system records no history of its clients"));
  return save_text(path, outcome.result.history);
}

}  // namespace mneme::cmd
