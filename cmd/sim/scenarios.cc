// mneme scenarios: lists the scenarios that can be simulated, and their options.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "cmd/common/command_line.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/plain_text.h"
#include "cmd/sim/harness.h"

namespace mneme::cmd {

namespace {

void print_options(const sim::OptionTable& table) {
  std::vector<std::string_view> sections;
  for (size_t i = 0; i < table.size(); ++i)
    if (std::ranges::find(sections, table[i].section) == sections.end()) sections.push_back(table[i].section);
  size_t width = 0;
  for (size_t i = 0; i < table.size(); ++i)
    width = std::max({width, table[i].name.size(), table[i].section.size() + 2});
  for (std::string_view section : sections) {
    print_plain(stdout, "\n{:<{}}  {:>14}\n", fmt::format("[{}]", section), width, "drawn from");
    for (size_t i = 0; i < table.size(); ++i) {
      const sim::OptionSpec& o = table[i];
      if (o.section != section) continue;
      std::string drawn = o.from == o.to ? o.text(o.from) : o.text(o.from) + ".." + o.text(o.to);
      if (o.spread != sim::Spread::kEven) drawn.insert(0, o.spread == sim::Spread::kSeldom ? "?" : "~");
      print_plain(stdout, "{:<{}}  {:>14}  {}{}\n", o.name, width, drawn, printable(o.what),
                  o.unit.empty() || o.named() ? "" : fmt::format(" ({})", o.unit));
    }
  }
  print_plain(
      stdout,
      "\n~ all orders of magnitude are equally likely\n? the same in some seeds; the others use the real value\n");
}

}  // namespace

void add_scenarios(CLI::App& app, Run& run, const Harness& harness) {
  CLI::App* scenarios = app.add_subcommand("scenarios", "List the scenarios that can be simulated");
  auto options = std::make_shared<bool>(false);
  scenarios->add_flag("--options", *options, "also list the options, with the range from which each seed draws");
  add_config(*scenarios, "MNEME_SCENARIOS_");
  scenarios->footer(fmt::format("Examples:\n  {0} scenarios\n  {0} scenarios --options", program));
  scenarios->callback([options, &run, &harness] {
    run = [options, &harness] {
      size_t width = 0;
      for (const BuiltInScenario& s : harness.scenarios) width = std::max(width, s.name.size());
      for (const sim::SystemKind& system : harness.systems) width = std::max(width, system.name.size());
      for (const BuiltInScenario& s : harness.scenarios)
        if (const auto scenario = load_scenario(harness, std::string(s.name)))  // guests need x86-64
          print_plain(stdout, "{:<{}}  {}\n", s.name, width, printable(scenario->what));
      for (const sim::SystemKind& system : harness.systems)
        if (std::ranges::find(harness.scenarios, system.name, &BuiltInScenario::name) == harness.scenarios.end())
          print_plain(stdout, "{:<{}}  {}\n", printable(system.name), width, printable(system.what));
      if (!*options) return +kOk;
      for (const sim::SystemKind& system : harness.systems) {
        if (&system != &harness.systems.front() && system.options == harness.systems.front().options) continue;
        if (harness.systems.size() > 1) print_plain(stdout, "\nOptions of {}:\n", printable(system.name));
        print_options(*system.options);
      }
      return +kOk;
    };
  });
}

}  // namespace mneme::cmd
