#include "cmd/merge.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>

#include "cmd/common.h"
#include "cmd/failure.h"
#include "cmd/plain_text.h"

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
  } else if (name == "wall_s" || name == "peak_rss_mib") {
    sum = std::max(sum.get<double>(), more.get<double>());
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
  return kOk;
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

void print_text(const Json& sum, size_t machines) {
  const Colors c = colors_for(STDOUT_FILENO);
  for (const Json& failure : sum["failures"]) {
    const std::string branches = shown(failure["branches"]);
    print_plain(stdout, "{}FAIL{} seed {}{}  {}\n  {}\n  replay   {}\n", c.red, c.reset,
                failure["seed"].get<uint64_t>(), branches.empty() ? "" : ", branch " + branches,
                shown(failure["property"]), shown(failure["summary"]), shown(failure["replay"]));
  }
  print_plain(stdout, "scenario {}: {} passed, {} failed, {} inconclusive, on {} machines\n", shown(sum["scenario"]),
              sum["passed"].get<uint64_t>(), sum["failed"].get<uint64_t>(), sum["inconclusive"].get<uint64_t>(),
              machines);
}

}  // namespace

int merge_results(const std::vector<std::string>& folders, bool json, bool github, const std::string& junit) {
  bool complete = true;
  auto wrong = [&](const std::string& sentence) {
    complain(kUsage, printable(sentence));
    complete = false;
  };
  std::map<uint64_t, Part> parts;  // by index
  for (const std::string& folder : folders) {
    std::error_code error;
    for (const fs::directory_entry& entry : fs::directory_iterator(folder, error)) {
      if (entry.path().extension() != ".json") continue;
      const std::string file = entry.path();
      auto part = read_part(entry.path());
      if (!part) {
        wrong(part.error().message);
        continue;
      }
      if (!parts.empty())
        for (const char* same : {"build", "scenario", "parts"})
          if (const Part& other = parts.begin()->second; part->result[same] != other.result[same])
            wrong(fmt::format("{} and {} differ in '{}'", other.file, file, same));
      const uint64_t index = part->result["part"];
      if (const auto [there, added] = parts.emplace(index, std::move(*part)); !added)
        wrong(fmt::format("{} and {} are both part {}", there->second.file, file, index));
    }
    if (error) wrong(fmt::format("cannot read the folder {}: {}", folder, error.message()));
  }
  if (parts.empty()) return complain(kUsage, "there are no results: --merge reads files *.json from `sim --json`");
  const uint64_t count = parts.begin()->second.result["parts"];
  if (parts.size() < count) {
    uint64_t missing = 0;
    while (parts.contains(missing)) ++missing;
    wrong(fmt::format("{} of {} parts are missing, the first is part {}", count - parts.size(), count, missing));
  }

  Json sum;
  std::vector<int> exit_codes;
  for (auto& [index, part] : parts) {
    exit_codes.push_back(part.result["exit_code"]);
    for (const char* own : {"part", "parts", "exit_code", "trace_hash", "branches_trace_hash"}) part.result.erase(own);
    if (sum.is_null())
      sum = part.result;
    else
      add(sum, part.result, "");
  }
  if (json)
    print_object(sum);
  else
    print_text(sum, parts.size());
  int exit = worst(exit_codes);
  if (exit == kOk && !complete) exit = kUsage;
  const std::vector<Failure> failures = failures_of(sum);
  if (github)
    for (const Failure& failure : failures) std::fputs(github_annotation(failure).c_str(), json ? stderr : stdout);
  if (junit.empty()) return exit;
  const auto written = write_junit(junit, sum["scenario"].get<std::string>(),
                                   fmt::format("{} seeds passed", sum["passed"].get<uint64_t>()), failures);
  if (written) return exit;
  complain(kIo, written.error().message);
  return exit == kOk ? +kIo : exit;
}

}  // namespace mneme::cmd
