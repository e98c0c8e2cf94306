#include "cmd/failure.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "cmd/harness.h"

namespace mneme::cmd {

namespace {

// XML forbids most control characters, and the output of a crashed process may have any byte.
std::string xml(std::string_view text) {
  std::string out;
  for (char c : text) {
    if (c == '<' || c == '>' || c == '&' || c == '"')
      out += fmt::format("&#{};", static_cast<int>(c));
    else
      out += (c >= ' ' && c <= '~') || c == '\n' || c == '\t' ? c : '?';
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
  return fmt::format("replay: {}\ncase: {}", f.replay, f.case_path.empty() ? "not written" : f.case_path);
}

void print_text(const Failure& failure, const sim::Recipe& recipe) {
  const Colors c = colors_for(STDOUT_FILENO);
  const SeedOutcome& o = failure.outcome;
  fmt::print("{}FAIL{} {}  {}{}{}\n", c.red, c.reset, name_of(o.seed, o.branches), c.bold, o.result.property, c.reset);
  fmt::print("  {}\n", o.result.summary);
  fmt::print("{}", indented(o.result.details));
  if (auto options = recipe.options.expand(sim::Fate(o.seed))) {
    fmt::print("  recipe   build {}, scenario {}, {}\n", build_id(), recipe.scenario, name_of(o.seed, o.branches));
    std::string text = options->text();
    std::string line = "          ";
    for (size_t at = 0; at < text.size();) {
      const size_t end = std::min(text.find(' ', at), text.size());
      if (line.size() + (end - at) + 1 > 100) {
        fmt::print("{}\n", line);
        line = "          ";
      }
      line += " " + text.substr(at, end - at);
      at = end + 1;
    }
    fmt::print("{}\n", line);
  }
  fmt::print("  replay   {}\n", failure.replay);
  fmt::print("           {} --trace     what happened, in about a hundred lines\n", failure.replay);
}

}  // namespace

std::string run_name(const sim::Recipe& recipe) {
  std::string name = recipe.system->name;
  const std::string scenario = std::filesystem::path(recipe.scenario).stem();  // it may be the path of a file
  if (scenario != name) name += "-" + scenario;
  name += fmt::format("-{}", recipe.seed);
  for (const sim::Branch& branch : recipe.branches) name += "-" + sim::to_text({branch});
  std::ranges::replace(name, ':', '-');  // CI systems refuse file names with colons
  return name;
}

std::string github_annotation(const Failure& f) {
  const sim::RunResult& result = f.outcome.result;
  return fmt::format("::error title={}::{}\n", without("%\r\n:,", fmt::format("{} {}", f.name, result.property)),
                     without("%\r\n", fmt::format("{}\n{}", result.summary, how_to_repeat(f))));
}

void report_failure(const Failure& failure, const sim::Recipe& recipe, bool json, bool github) {
  if (!json) print_text(failure, recipe);
  if (github) fmt::print(json ? stderr : stdout, "{}", github_annotation(failure));
  std::fflush(stdout);
}

void print_verdicts(std::string_view title, uint64_t passed, uint64_t failed, uint64_t inconclusive, uint64_t not_run) {
  const Colors c = colors_for(STDOUT_FILENO);
  fmt::print("{}: {}{} passed{}, {}{} failed{}, {} inconclusive{}\n", title, c.green, passed, c.reset,
             failed > 0 ? c.red : "", failed, c.reset, inconclusive,
             not_run > 0 ? fmt::format(", {} not run", not_run) : "");
}

nlohmann::ordered_json to_json(const std::vector<Failure>& failures) {
  auto out = nlohmann::ordered_json::array();
  for (const Failure& f : failures)
    out.push_back({{"seed", f.outcome.seed},
                   {"branches", sim::to_text(f.outcome.branches)},
                   {"property", f.outcome.result.property},
                   {"summary", f.outcome.result.summary},
                   {"name", f.name},
                   {"case", f.case_path},
                   {"replay", f.replay},
                   {"cpu_s", static_cast<double>(f.outcome.cpu_us) / 1e6}});
  return out;
}

void print_object(const nlohmann::ordered_json& object) {
  // A crashed process may have printed any bytes.
  const std::string text = object.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
  std::fputs(text.c_str(), stdout);  // unlike fmt::print(), does not throw if the disk is full
}

Result<void> write_junit(const std::string& path, const std::string& group, const std::string& passed,
                         const std::vector<Failure>& failures) {
  std::ofstream file(path, std::ios::trunc);
  file << fmt::format("<?xml version=\"1.0\"?>\n<testsuite name=\"mneme sim {}\" tests=\"{}\" failures=\"{}\">\n",
                      xml(group), failures.size() + 1, failures.size());
  for (const Failure& f : failures) {
    const sim::RunResult& result = f.outcome.result;
    file << fmt::format(
        "  <testcase classname=\"{}\" name=\"{}\"><failure type=\"{}\" message=\"{}\">{}</failure></testcase>\n",
        xml(group), xml(f.name), xml(result.property), xml(result.summary),
        xml(fmt::format("property: {}\n{}\n\n{}", result.property, how_to_repeat(f), result.details)));
  }
  file << fmt::format("  <testcase classname=\"{}\" name=\"{}\"/>\n</testsuite>\n", xml(group), xml(passed));
  file.close();
  if (!file) return fail(ErrorCode::kIo, fmt::format("cannot write {}", path));
  return {};
}

Result<void> write_history(const std::string& path, const SeedOutcome& outcome) {
  if (outcome.result.history.empty())
    return fail(ErrorCode::kIo, fmt::format("cannot write {}: {}", path,
                                            outcome.crashed ? "the history was lost when the run crashed"
                                                            : "this system records no history of its clients"));
  std::ofstream file(path, std::ios::trunc);
  file << outcome.result.history;
  file.close();
  if (!file) return fail(ErrorCode::kIo, fmt::format("cannot write {}", path));
  return {};
}

}  // namespace mneme::cmd
