#include "cmd/sim/merge.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "cmd/common/colors.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/common/safe_line.h"
#include "cmd/sim/disks/crash_counts.h"
#include "cmd/sim/failure.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/properties.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;
using Json = nlohmann::ordered_json;

// The results of one machine.
struct Part {
  std::string file;
  Json result;
};

// Adds numbers, and appends lists. Text stays as it is.
void add(Json& sum, const Json& more, const std::string& name) {
  if (more.is_object()) {
    for (auto& [key, value] : more.items()) add(sum[key], value, key);
  } else if (more.is_array()) {
    for (const Json& one : more) sum.push_back(one);
  } else if (sum.is_null()) {
    sum = more;
  } else if (name == "wall_s" || name == "peak_rss_mib" || CrashCounts::is_same_in_all_parts(name)) {
    sum = std::max(sum, more);
  } else if (more.is_number_float()) {
    sum = sum.get<double>() + more.get<double>();
  } else if (more.is_number()) {
    sum = sum.get<uint64_t>() + more.get<uint64_t>();
  }
}

// kInvalid: the file is not the output of `sim --json`.
Result<Part> read_part(const fs::path& file) {
  std::ifstream stream(file);
  Part part{file, Json::parse(stream, nullptr, false)};
  // A field that is missing or has another type causes an exception.
  try {
    for (const char* key : {"part", "parts", "exit_code", "passed", "failed", "inconclusive"})
      static_cast<void>(part.result.at(key).get<uint64_t>());
    for (const char* key : {"build", "scenario"}) static_cast<void>(part.result.at(key).get<std::string>());
    for (const char* key : {"diverged", "inconclusive_seeds"})
      static_cast<void>(part.result.at(key).get<std::vector<uint64_t>>());
    if (part.result["part"] >= part.result["parts"])
      return fail(ErrorCode::kInvalid, fmt::format("{} is part {} of only {}, counted from 0", file.string(),
                                                   part.result["part"].dump(), part.result["parts"].dump()));
    if (part.result.contains("properties")) Properties().add(part.result["properties"]);
    if (part.result.contains("crash_points")) static_cast<void>(CrashCounts::from(part.result["crash_points"]));
    for (Json& failure : part.result.at("failures")) {
      static_cast<void>(failure.at("seed").get<uint64_t>());
      for (const char* key : {"branches", "property", "summary", "name", "replay"})
        static_cast<void>(failure.at(key).get<std::string>());
      // Cases lie next to the result, wherever the folder is now.
      const fs::path here = file.parent_path() / fs::path(failure.at("case").get<std::string>()).filename();
      if (fs::is_regular_file(here)) failure["case"] = here.string();
      if (const std::string path = failure["case"]; !path.empty())
        failure["replay"] = fmt::format("{} replay {}", program, path);
    }
  } catch (const Json::exception&) {
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is not a result of `sim --json`; its machine may have ended early", file.string()));
  }
  return part;
}

// The severity of exit codes: the first of these that a part has is that of all.
int worst(const std::vector<int>& codes) {
  for (int code : {kHarness, kDiverged, kViolated, kInconclusive, kInterrupted})
    if (std::ranges::find(codes, code) != codes.end()) return code;
  return std::ranges::max(codes);
}

// Returns the failures with the fields that annotations and JUnit reports need.
std::vector<Failure> failures_of(const Json& sum) {
  std::vector<Failure> failures;
  for (const Json& one : sum["failures"]) {
    Failure& failure = failures.emplace_back();
    one["property"].get_to(failure.outcome.result.property);
    one["summary"].get_to(failure.outcome.result.summary);
    one["name"].get_to(failure.name);
    one["case"].get_to(failure.case_path);
    one["replay"].get_to(failure.replay);
  }
  return failures;
}

std::string shown(const Json& text) { return printable(text.get<std::string>()); }

// Returns the seeds that have neither passed nor failed.
std::vector<Problem> problems_of(const Json& sum) {
  std::vector<Problem> problems;
  for (const Json& seed : sum["diverged"]) problems.push_back(Problem::diverged(seed));
  for (const Json& seed : sum["inconclusive_seeds"])
    problems.push_back(Problem::inconclusive(name_of(seed, {}), "the run has no verdict; `replay` says why"));
  return problems;
}

// Returns why a part has not passed, if its lists of seeds do not show that. Otherwise returns "".
std::string unlisted_trouble(const Part& part) {
  const int exit = part.result["exit_code"];
  if (exit == kOk) return part.result["passed"] == 0 ? fmt::format("{} has no seed that passed", part.file) : "";
  const auto has_failed = [](const Json& property) { return property.value("verdict", "") == "failed"; };
  if (exit == kViolated && std::ranges::any_of(part.result.value("properties", Json::array()), has_failed)) return "";
  const char* list = exit == kViolated ? "failures" : exit == kDiverged ? "diverged" : "inconclusive_seeds";
  if ((exit == kViolated || exit == kDiverged || exit == kInconclusive) && !part.result[list].empty()) return "";
  return fmt::format("the machine of {} ended with exit code {}", part.file, exit);
}

// With --crash-points, all parts run the same seeds.
void count_seeds_once(Json& sum, size_t parts) {
  std::set<uint64_t> failed, inconclusive(sum["inconclusive_seeds"].begin(), sum["inconclusive_seeds"].end());
  for (const Json& failure : sum["failures"]) failed.insert(failure["seed"].get<uint64_t>());
  for (const uint64_t seed : failed) inconclusive.erase(seed);
  const uint64_t seeds = (sum.value("seeds", uint64_t{0}) + parts - 1) / parts;
  sum.update({{"seeds", seeds},
              {"passed", seeds - std::min(seeds, failed.size() + inconclusive.size())},
              {"failed", failed.size()},
              {"inconclusive", inconclusive.size()},
              {"inconclusive_seeds", inconclusive}});
}

void print_text(const Json& sum, const Properties& properties, size_t machines, bool complete) {
  const Colors c = colors_for(STDOUT_FILENO);
  for (const Json& failure : sum["failures"]) {
    const std::string branches = shown(failure["branches"]);
    print_plain(stdout, "{}FAIL{} seed {}{}  {}\n  {}\n  replay   {}\n", c.red, c.reset,
                failure["seed"].get<uint64_t>(), branches.empty() ? "" : ", branch " + branches,
                shown(failure["property"]), shown(failure["summary"]), shown(failure["replay"]));
  }
  for (const Problem& one : problems_of(sum))
    print_plain(stdout, "{} {}: {}\n", one.kind == Problem::kDivergedKind ? "DIVERGED" : "INCONCLUSIVE", one.name,
                one.summary);
  const VerdictCounts counts{sum["passed"], sum["failed"], sum["inconclusive"], sum["diverged"].size(),
                             sum.value("not_run", uint64_t{0})};
  properties.print();
  print_plain(stdout, "{}, on {} machine{}{}{}\n", verdicts_in_words("scenario " + shown(sum["scenario"]), counts),
              machines, machines == 1 ? "" : "s", unmet_in_words(properties.unmet().size()),
              complete ? "" : "; the results are incomplete");
  if (sum.contains("crash_points")) print_plain(stdout, "  {}", CrashCounts::from(sum["crash_points"]).in_words());
}

// Reads the results in `folders`, by the index of their part. Adds a sentence to `mistakes` for each result that is
// missing, cannot be read, or does not belong to the others.
std::map<uint64_t, Part> read_parts(const std::vector<std::string>& folders, std::vector<std::string>& mistakes) {
  std::map<uint64_t, Part> parts;
  for (const std::string& folder : folders) {
    std::error_code error;
    for (const fs::directory_entry& entry : fs::directory_iterator(folder, error)) {
      if (entry.path().extension() != ".json") continue;
      const std::string file = entry.path();
      auto part = read_part(entry.path());
      if (!part) {
        mistakes.push_back(part.error().message);
        continue;
      }
      if (!parts.empty())
        for (const char* same : {"build", "scenario", "options", "all_seeds", "parts"})
          if (const Part& other = parts.begin()->second;
              part->result.value(same, Json()) != other.result.value(same, Json()))
            mistakes.push_back(fmt::format("{} and {} differ in '{}'", other.file, file, same));
      if (!parts.empty() &&
          part->result.contains("crash_points") != parts.begin()->second.result.contains("crash_points"))
        mistakes.push_back(fmt::format("only one of {} and {} has --crash-points", parts.begin()->second.file, file));
      const uint64_t index = part->result["part"];
      if (const auto [there, added] = parts.emplace(index, std::move(*part)); !added)
        mistakes.push_back(fmt::format("{} and {} are both part {}", there->second.file, file, index));
    }
    if (error) mistakes.push_back(fmt::format("cannot read the folder {}: {}", folder, error.message()));
  }
  if (parts.empty()) {
    mistakes.emplace_back("there are no results: --merge reads files *.json from `sim --json`");
  } else if (const uint64_t count = parts.begin()->second.result["parts"]; parts.size() < count) {
    uint64_t missing = 0;
    while (parts.contains(missing)) ++missing;
    mistakes.push_back(
        fmt::format("{} of {} parts are missing, the first is part {}", count - parts.size(), count, missing));
  }
  return parts;
}

}  // namespace

int merge_results(const std::vector<std::string>& folders, bool json, bool github, const std::string& junit) {
  std::vector<std::string> mistakes;
  std::map<uint64_t, Part> parts = read_parts(folders, mistakes);
  Json sum;
  std::vector<int> exit_codes;
  for (auto& [index, part] : parts) {
    exit_codes.push_back(part.result["exit_code"]);
    if (std::string trouble = unlisted_trouble(part); !trouble.empty()) mistakes.push_back(std::move(trouble));
    for (const char* own :
         {"part", "parts", "part_chosen_by", "part_seeds", "exit_code", "trace_hash", "branches_trace_hash"})
      part.result.erase(own);
    if (sum.is_null())
      sum = part.result;
    else
      add(sum, part.result, "");
  }
  for (const std::string& sentence : mistakes) complain(kUsage, safe_line(sentence));
  if (parts.empty()) return kUsage;
  int exit = worst(exit_codes);
  Properties properties;
  properties.add(sum.value("properties", Json::array()));
  if (mistakes.empty() && sum.value("not_run", uint64_t{0}) == 0) properties.close();
  if (!properties.empty()) sum["properties"] = properties.to_json();
  if (!properties.unmet().empty()) exit = worst({exit, kViolated});
  if (sum.contains("crash_points")) count_seeds_once(sum, parts.size());
  if (exit == kOk && !mistakes.empty()) exit = kUsage;
  sum["exit_code"] = exit;
  sum["complete"] = mistakes.empty();
  if (json)
    print_object(sum);
  else
    print_text(sum, properties, parts.size(), mistakes.empty());
  std::vector<Problem> problems = problems_of(sum);
  std::ranges::copy(properties.unmet(), std::back_inserter(problems));
  if (!mistakes.empty()) problems.push_back(Problem::incomplete(fmt::format("{}", fmt::join(mistakes, "; "))));
  const std::vector<Failure> failures = failures_of(sum);
  if (github)
    for (const Failure& failure : failures) std::fputs(github_annotation(failure).c_str(), json ? stderr : stdout);
  if (github) annotate(problems, json);
  if (junit.empty()) return exit;
  const auto written = write_junit(junit, sum["scenario"].get<std::string>(),
                                   fmt::format("{} seeds passed", sum["passed"].get<uint64_t>()), failures, problems,
                                   properties.messages_that_passed());
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

}  // namespace mneme::cmd
