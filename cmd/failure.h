// How `mneme sim` and `mneme corpus run` report failed runs: to people, to scripts and to continuous integration.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/seed_process.h"
#include "core/base/error.h"

namespace mneme::cmd {

struct Failure {
  SeedOutcome outcome;
  std::string name;       // see run_name()
  std::string case_path;  // "" if the case could not be written
  std::string replay;     // the command that repeats the run
};

// Names a run by system, scenario, seed and branches, such as "kv-storm-7-81234.2". A scenario that is called like its
// system is left out: "kv-7". Also the name of the run's case file.
std::string run_name(const sim::Recipe& recipe);

// Returns the line that makes GitHub Actions show a failure.
std::string github_annotation(const Failure& failure);

// Prints a failure as soon as it is known: as text, unless `json` is set, and as an annotation if `github` is set,
// which GitHub Actions shows at the top of a workflow run. With `json`, stdout is for the JSON object alone, so the
// annotation goes to stderr. The options of `recipe` are fixed, or drawn for the seed of the failure.
void report_failure(const Failure& failure, const sim::Recipe& recipe, bool json, bool github);

// Prints "TITLE: 199 passed, 1 failed, 0 inconclusive", and how many runs are missing if there are any.
void print_verdicts(std::string_view title, uint64_t passed, uint64_t failed, uint64_t inconclusive, uint64_t not_run);

// Returns the field "failures" of the object that --json prints.
nlohmann::ordered_json to_json(const std::vector<Failure>& failures);
// Prints the object of --json on one line.
void print_object(const nlohmann::ordered_json& object);

// Writes a test case for each failure, and one for all runs that passed, which `passed` names: "199 seeds passed".
// `group`: the scenario, or "corpus". kIo: the file cannot be written.
Result<void> write_junit(const std::string& path, const std::string& group, const std::string& passed,
                         const std::vector<Failure>& failures);

// Writes the history of a run that had RunHooks::history, for `mneme check`. kIo: the file cannot be written, or the
// run has no history.
Result<void> write_history(const std::string& path, const SeedOutcome& outcome);

}  // namespace mneme::cmd
