// The systems that a program can simulate, and the sub-commands for them. `mneme` registers the store; programs built
// on the library register their own systems (sim/run/system.h).
//
// Scenarios are TOML files that fix some options of a system. The built-in ones (sim/store/scenarios) are compiled
// into the program:
//
//   what = "one line about it"
//   extends = "kv"                   # optional: a built-in scenario, whose options hold where this file says nothing
//   [cluster]                        # options by section; `mneme scenarios --options` lists them
//   nodes = 5
//   heartbeat = "100 ms"             # a number is in the option's own unit; text may name another unit, or a value
//   segment = ["64 KiB", "1 MiB"]    # a range to draw from, for each seed
//
// Options that a scenario leaves open are drawn for each seed.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/common/command_line.h"
#include "core/base/error.h"
#include "sim/run/run.h"

namespace mneme::cmd {

struct BuiltInScenario {
  std::string_view name;
  std::string_view toml;
};

// The system that a scenario with sections [machine.NAME] describes.
struct GuestScenario {
  const sim::SystemKind* system;       // valid until the program ends
  sim::Options options;                // unless the scenario gives others
  std::vector<std::string_view> keys;  // of the file that are no options, such as "properties.linearizable"
};

struct Harness {
  std::vector<sim::SystemKind> systems;             // the first is the default
  std::span<const BuiltInScenario> scenarios = {};  // of the first system; the first is the default
  std::string failing_seed = "7";                   // with its options: a run that fails, for the examples of --help
  // `toml` has no syntax error; `where` names it in errors. Null: this program cannot run stock programs.
  Result<GuestScenario> (*load_guests)(const std::string& where, std::string_view toml) = nullptr;
  // The same for a Compose file.
  Result<GuestScenario> (*load_compose)(const std::string& path) = nullptr;
  // The same for the system of `mneme test`, from TOML that has its SystemKind::definition.
  Result<sim::Recipe> (*load_test)(std::string_view toml) = nullptr;

  const sim::SystemKind* find(std::string_view system) const;  // null: there is none of that name
  std::vector<std::string_view> system_names() const;
  std::string default_scenario() const {
    return scenarios.empty() ? systems.front().name : std::string(scenarios.front().name);
  }
};

// The harness outlives parsing and running.
void add_harness_commands(CLI::App& app, Run& run, const Harness& harness);  // all those below
void add_sim(CLI::App& app, Run& run, const Harness& harness);
void add_replay(CLI::App& app, Run& run, const Harness& harness);
void add_shrink(CLI::App& app, Run& run, const Harness& harness);
void add_explain(CLI::App& app, Run& run, const Harness& harness);
void add_corpus(CLI::App& app, Run& run, const Harness& harness);
void add_scenarios(CLI::App& app, Run& run, const Harness& harness);
void add_check(CLI::App& app, Run& run);

struct Scenario {
  const sim::SystemKind* system;
  std::string what;
  sim::Options options;
};

// Loads the built-in scenario of that name, the options of a system of that name, or the file. kInvalid: there is none,
// it is empty, or it has a mistake; the sentence names file, line and key, and says what is allowed.
Result<Scenario> load_scenario(const Harness& harness, const std::string& name_or_path);

// Like sim::Options::set(), and takes all durations and sizes that flags take, such as "1m30s" and "512mb".
Result<void> set_option(sim::Options& options, std::string_view name, std::string_view text);

// Adds --set, which overrides options of a scenario or case: "name=value" each.
void add_settings(CLI::App& command, std::vector<std::string>& settings);
// Overrides options. `settings`: the arguments of --set.
Result<void> apply_settings(sim::Options& options, const std::vector<std::string>& settings);

// Makes the recipe for a scenario, with the settings applied.
Result<sim::Recipe> make_recipe(const Harness& harness, const std::string& scenario,
                                const std::vector<std::string>& settings);

// Names a run for people, such as "seed 7" or "seed 7, branch n3:election_won:28.4s:2".
std::string name_of(uint64_t seed, const sim::Branches& branches);

}  // namespace mneme::cmd
