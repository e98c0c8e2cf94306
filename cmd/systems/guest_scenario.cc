#include "cmd/systems/guest_scenario.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <list>

#ifdef __x86_64__
#include "cmd/input/text_file.h"
#include "cmd/systems/containers/cache.h"
#include "cmd/systems/containers/compose.h"
#include "cmd/systems/guest_reader.h"
#include "cmd/systems/guest_tests.h"
#include "sim/guest/system/scenario_runs.h"

namespace mneme::cmd {

namespace {

namespace guest = sim::guest;

bool lists_faults(const toml::table& file) {
  const toml::table* faults = file["faults"].as_table();
  if (!faults) return false;
  for (const auto& [key, value] : *faults)
    if (may_name_fault(key.str())) return true;
  return faults->empty();
}

class GuestParser {
 public:
  explicit GuestParser(GuestReader reader) : reader_(std::move(reader)) {}

  Result<guest::Scenario> parse(const toml::table& file) {
    scenario_.what = file["what"].value_or("");
    scenario_.needs = TRY(reader_.named_texts(file, "needs"));
    scenario_.loses_power =
        !lists_faults(file) || (file["faults"]["power_losses"] && file["faults"]["power_losses"] != 0);
    scenario_.damages_disk = lists_faults(file);
    const toml::table& machines = *file["machine"].as_table();
    while (scenario_.servers.size() < reader_.servers().size())
      TRY(read_group(machines, reader_.group_of(static_cast<uint32_t>(scenario_.servers.size() + 1))));
    spare_test_machines(scenario_);
    if (const toml::table* faults = file["faults"].as_table(); faults && faults->contains("targets"))
      if (const auto aimed = aim_faults_at(TRY(reader_.servers_in(*faults, "targets")), scenario_); !aimed)
        return reader_.wrong(*faults->get("targets"), aimed.error().message);
    scenario_.awaits_setup_complete = may_send_setup_complete(scenario_);
    if (const toml::table* setup = TRY(reader_.section(file, "setup", {"run", "once", "files", "env", "complete"}))) {
      scenario_.awaits_setup_complete = TRY(reader_.flag(*setup, "complete", scenario_.awaits_setup_complete));
      scenario_.ignores_setup_complete = (*setup)["complete"] == false;
      scenario_.setup_once = TRY(read_setup(*setup, "once"));
      scenario_.setup = TRY(read_setup(*setup, "run"));
    }
    TRY(read_guest_clients(reader_, file, scenario_));
    TRY(read_guest_properties(reader_, file, scenario_));
    return std::move(scenario_);
  }

 private:
  Result<void> read_group(const toml::table& machines, std::string_view name) {
    const toml::table& table = *TRY(reader_.section(
        machines, name,
        {"count", "run", "prepare", "files", "env", "restart", "listens", "ready", "descriptors", "image", "tests"}));
    const std::map<std::string, guest::Restart> restarts{{"after-faults", guest::Restart::kAfterFaults},
                                                         {"always", guest::Restart::kAlways},
                                                         {"never", guest::Restart::kNever}};
    const auto restart = restarts.find(TRY(reader_.text(table, "restart", "after-faults")));
    if (restart == restarts.end())
      return reader_.wrong(*table.get("restart"), R"(restart must be "after-faults", "always" or "never")");
    const std::string run = TRY(reader_.text(table, "run")), prepare = TRY(reader_.text(table, "prepare"));
    for (int64_t left = table["count"].value_or(1); left > 0; --left) {
      guest::Server& server = scenario_.servers.emplace_back();
      const auto machine = static_cast<uint32_t>(scenario_.servers.size());
      server.name = reader_.servers()[machine - 1];
      server.group = name;
      server.ready = TRY(reader_.text(table, "ready"));
      server.restart = restart->second;
      server.program = TRY(reader_.program(table, run, machine));
      if (!prepare.empty()) server.prepare = TRY(reader_.program(table, prepare, machine)).command;
      if (table.contains("listens")) server.listens = TRY(reader_.flag(table, "listens", false));
      if (table.contains("tests")) TRY(read_tests(table, server));
    }
    return {};
  }

  Result<void> read_tests(const toml::table& table, guest::Server& server) {
    guest::Command& command = server.program.command;
    std::string folder = TRY(reader_.text(table, "tests"));
    if (!command.container) {
      std::error_code ignored;
      folder = std::filesystem::canonical(std::filesystem::path(reader_.where()).parent_path() / folder, ignored);
      command.mounts.push_back(folder);
    }
    Result<std::vector<guest::TestCommand>> tests = find_test_commands(command, folder);
    if (!tests) return reader_.wrong(*table.get("tests"), tests.error().message);
    server.tests = std::move(*tests);
    if (!server.tests.empty()) return {};
    return reader_.wrong(*table.get("tests"),
                         fmt::format("tests must name a folder with programs whose names begin with {}",
                                     fmt::join(guest::kTestPrefixes, ", ")));
  }

  Result<std::vector<guest::Program>> read_setup(const toml::table& setup, std::string_view key) {
    std::vector<guest::Program> programs;
    for (const std::string& line : TRY(reader_.texts(setup, key)))
      programs.push_back(TRY(reader_.program(setup, line)));
    return programs;
  }

  GuestReader reader_;
  guest::Scenario scenario_;
};

// `strikes`: says which kinds of faults keep their usual numbers; the others do not strike.
Result<GuestScenario> register_guests(guest::Scenario scenario, const std::function<bool(std::string_view)>& strikes) {
  static std::list<sim::SystemKind> systems;  // recipes point to them
  const sim::SystemKind& system = systems.emplace_back(guest::system_of(std::move(scenario)));
  sim::Options options(*system.options);
  for (size_t i = 0; i < system.options->size(); ++i)
    if (const sim::OptionSpec& spec = (*system.options)[i];
        spec.section == "faults" && spec.unit.empty() && !strikes(spec.name))
      options.fix(spec.name, spec.benign());
  options.fix("bandwidth", 0);    // drawn values are too small for many programs
  options.fix("short_reads", 0);  // Linux has none on local files, and many programs rely on that
  options.fix("disk_blocks", 0);  // the disk blocks only the calling thread
  TRY(options.set("file_system", "ext4"));
  return GuestScenario{&system, std::move(options)};
}

}  // namespace

Result<void> aim_faults_at(const std::vector<uint32_t>& machines, guest::Scenario& scenario) {
  if (machines.empty()) return fail(ErrorCode::kInvalid, "targets must name a machine");
  for (const uint32_t machine : machines) {
    if (const guest::Server& server = scenario.servers[machine - 1]; server.is_spared)
      return fail(ErrorCode::kInvalid, server.name + " cannot be a target: faults spare a machine with tests");
    scenario.targets |= uint64_t{1} << machine;
  }
  return {};
}

Result<guest::Scenario> read_guests(const std::string& where, const toml::table& file) {
  GuestParser parser(TRY(GuestReader::open(where, file)));
  return parser.parse(file);
}

Result<GuestScenario> load_compose_scenario(const std::string& path) {
  constexpr std::string_view kUsualFaults[] = {"kills",      "power_losses",   "stops", "pauses",    "slow_cpus",
                                               "partitions", "one_way_blocks", "clogs", "slow_links"};
  ComposeFile file = TRY(read_compose(path, TRY(read_text(path, kMaxConfigBytes))));
  const auto strikes = [&](std::string_view kind) {
    return !file.lists_faults && std::ranges::count(kUsualFaults, kind) > 0;
  };
  file.scenario.kept_disks = path_of_kept_disks(file.scenario);
  GuestScenario guests = TRY(register_guests(std::move(file.scenario), strikes));
  TRY(guests.options.set("first_start", "once"));  // a case without this option has the first value
  TRY(guests.options.set("duration", "20s"));
  TRY(guests.options.set("servers_survive", "false"));  // the file was not written to test that
  for (const auto& [place, name, value] : file.options) {
    if (auto set = set_option(guests.options, name, value); !set)
      return fail(ErrorCode::kInvalid, place + set.error().message);
    if (name == "heal_timeout") guests.options.fix("extra_syncs", 0);
  }
  return guests;
}

Result<GuestScenario> load_guest_scenario(const std::string& where, std::string_view text) {
  const toml::table file = TRY(parse_toml(where, std::string(text)));
  GuestScenario guests = TRY(register_guests(TRY(read_guests(where, file)), [&](auto) { return !lists_faults(file); }));
  if (file["properties"]["heal_timeout"]) guests.options.fix("extra_syncs", 0);  // the user's limit holds as it is
  guests.keys = {"machine",
                 "mounts",
                 "needs",
                 "strict",
                 "yield_at",
                 "setup",
                 "clients",
                 "properties.linearizable",
                 "properties.acknowledged_writes_survive",
                 "faults.targets",
                 "properties.wait_for",
                 "properties.after_healing",
                 "properties.may_fail",
                 "properties.may_crash",
                 "properties.each_server_answers",
                 "properties.model",
                 "properties.consistency",
                 "properties.total",
                 "properties.overdrafts"};
  return guests;
}

}  // namespace mneme::cmd

#else

mneme::Result<mneme::cmd::GuestScenario> mneme::cmd::load_guest_scenario(const std::string& where, std::string_view) {
  return fail(ErrorCode::kUnsupported, where + ": stock programs can be simulated only on x86-64");
}

mneme::Result<mneme::cmd::GuestScenario> mneme::cmd::load_compose_scenario(const std::string& path) {
  return load_guest_scenario(path, "");
}

#endif
