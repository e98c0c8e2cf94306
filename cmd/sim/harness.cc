#include "cmd/sim/harness.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>

#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/common/word_match.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "core/base/size.h"

namespace mneme::cmd {

namespace {

constexpr int kMostExtensions = 8;  // length of a chain of `extends`; a longer one is taken for a cycle

bool has_section(const sim::OptionTable& table, std::string_view name) {
  for (size_t i = 0; i < table.size(); ++i)
    if (table[i].section == name) return true;
  return false;
}

std::string sections(const sim::OptionTable& table) {
  std::string out;
  std::set<std::string_view> listed;
  for (size_t i = 0; i < table.size(); ++i)
    if (listed.insert(table[i].section).second) out += fmt::format(", [{}]", table[i].section);
  return out;
}

// Rewrites a duration or size as flags take it (values.h) in a unit that sim::Options knows. Other text stays.
std::string in_known_unit(const sim::OptionSpec& spec, std::string_view text) {
  text = without_blanks(text);
  if (is_bare_number(text)) return std::string(text);
  if (spec.unit == "us" || spec.unit == "ms" || spec.unit == "s")
    if (const auto ns = parse_duration(text)) {
      const int64_t unit = spec.unit == "us" ? 1'000 : spec.unit == "ms" ? 1'000'000 : 1'000'000'000;
      if (*ns % unit == 0) return std::to_string(*ns / unit);
    }
  if (spec.unit == "bytes" || spec.unit == "KiB" || spec.unit == "MiB")
    if (const auto bytes = parse_size(text)) {
      // 1M is no whole number of KiB, so it is rounded up.
      const uint64_t unit = spec.unit == "bytes" ? 1 : spec.unit == "KiB" ? limits::kKiB : limits::kMiB;
      if (*bytes == 0 || *bytes * 2 > unit) return std::to_string((*bytes + unit - 1) / unit);
    }
  return std::string(text);
}

// True if the file has no value, only comments and empty sections.
bool has_no_value(const toml::table& file) {
  for (const auto& [key, node] : file)
    if (!node.is_table() || !node.as_table()->empty()) return false;
  return true;
}

Result<Scenario> load_built_in(const Harness& harness, std::string_view name, int depth);

// Parses the TOML of one scenario, whose format is in harness.h. `where`: the name of the file or scenario, for errors.
// `depth`: the number of scenarios that extend this one.
class Parser {
 public:
  Parser(const Harness& harness, std::string where, int depth)
      : harness_(harness), where_(std::move(where)), depth_(depth) {}

  Result<Scenario> parse(const toml::table& table, std::string_view source) {
    const sim::SystemKind* system = &harness_.systems.front();
    if (const toml::node* named = table.get("system")) {
      system = harness_.find(named->value_or(std::string_view()));
      if (!system) return wrong(*named, "system must be the name of a system of this program, in quotes");
    }
    Scenario scenario{system, "", sim::Options(*system->options)};
    if (const toml::node* base = table.get("extends")) {
      auto name = base->value_exact<std::string>();
      if (!name) return wrong(*base, "extends must be the name of a built-in scenario, in quotes");
      auto loaded = load_built_in(harness_, *name, depth_ + 1);
      if (!loaded) return wrong(*base, loaded.error().message);
      scenario.system = loaded->system;
      scenario.options = loaded->options;
    }
    if (table.contains("machine") && harness_.load_guests) {
      GuestScenario guests = TRY(harness_.load_guests(where_, source));
      scenario = {guests.system, "", std::move(guests.options)};
      taken_ = std::move(guests.keys);
    }
    for (auto& [key, node] : table) {
      if (key == "extends" || key == "system" || is_taken(key.str())) continue;
      if (key == "duration" && !taken_.empty()) {
        TRY(set(scenario.options, "workload", "duration", node));
      } else if (key == "file_system") {
        TRY(set(scenario.options, "disk", "file_system", node));
      } else if (key == "what") {
        auto text = node.value_exact<std::string>();
        if (!text) return wrong(node, "what must be text in quotes");
        scenario.what = *text;
      } else if (!has_section(scenario.options.table(), key.str())) {
        return wrong(node, fmt::format("unknown key '{}'; known are: what, system, extends{}", key.str(),
                                       sections(scenario.options.table())));
      } else if (const toml::table* section = node.as_table()) {
        for (auto& [name, value] : *section)
          if (!is_taken(fmt::format("{}.{}", key.str(), name.str())))
            TRY(set(scenario.options, key.str(), name.str(), value));
      } else {
        return wrong(node, fmt::format("{0} must be a section: write [{0}]", key.str()));
      }
    }
    // Only options that were given can contradict each other, so one seed is enough to find out.
    if (auto expanded = scenario.options.expand(sim::Fate(1)); !expanded)
      return fail(ErrorCode::kInvalid, place(expanded.error().message) + expanded.error().message);
    return scenario;
  }

 private:
  bool is_taken(std::string_view key) const { return std::ranges::count(taken_, key) > 0; }
  std::unexpected<Error> wrong(const toml::node& node, std::string_view what) const {
    return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where_, node.source().begin.line, what));
  }
  // Returns "FILE:LINE: " of the first option that the sentence names, in the form "option = ".
  std::string place(std::string_view sentence) const {
    for (auto& [name, line] : lines_)
      if (sentence.find(name + " = ") != std::string_view::npos) return fmt::format("{}:{}: ", where_, line);
    return where_ + ": ";
  }

  Result<void> set(sim::Options& options, std::string_view section, std::string_view name, const toml::node& value) {
    if (auto place = options.table().find(name); place && options.table()[*place].section != section)
      return wrong(value, fmt::format("{} belongs under [{}]", name, options.table()[*place].section));
    auto text = text_of(value);
    if (!text)
      return wrong(
          value,
          fmt::format("{} must be a whole number, text in quotes, or a range of two of these: [from, to]", name));
    if (auto done = set_option(options, name, *text); !done) return wrong(value, done.error().message);
    lines_.emplace(name, value.source().begin.line);
    return {};
  }
  // Converts a value to the text that Options::set() takes; a range becomes "from..to". Null: wrong type.
  static std::optional<std::string> text_of(const toml::node& value) {
    if (auto number = value.value_exact<int64_t>()) return std::to_string(*number);
    if (auto text = value.value_exact<std::string>()) return *text;
    const toml::array* range = value.as_array();
    if (!range || range->size() != 2 || (*range)[0].is_array() || (*range)[1].is_array()) return std::nullopt;
    auto from = text_of((*range)[0]);
    auto to = text_of((*range)[1]);
    if (!from || !to) return std::nullopt;
    return *from + ".." + *to;
  }

  const Harness& harness_;
  std::string where_;
  int depth_;
  std::vector<std::string_view> taken_;              // GuestScenario::keys
  std::map<std::string, toml::source_index> lines_;  // of the options that this scenario sets, by name
};

Result<Scenario> load(const Harness& harness, const std::string& where, int depth, std::string_view source) {
  const toml::table table = TRY(parse_toml(where, std::string(source)));
  Scenario scenario = TRY(Parser(harness, where, depth).parse(table, source));
  if (has_no_value(table))
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is an empty scenario: it sets nothing; for the defaults, use the scenario {}", where,
                            harness.default_scenario()));
  return scenario;
}

const BuiltInScenario* find_built_in(const Harness& harness, std::string_view name) {
  const auto found = std::ranges::find(harness.scenarios, name, &BuiltInScenario::name);
  return found == harness.scenarios.end() ? nullptr : &*found;
}

// Returns "; the nearest is 'X'", or how to list all scenarios.
std::string nearest_scenario(const Harness& harness, std::string_view name) {
  std::vector<std::string_view> names = harness.system_names();
  for (const BuiltInScenario& scenario : harness.scenarios) names.push_back(scenario.name);
  const std::string nearest = nearest_of(name, names);
  return nearest.empty() ? fmt::format("; see '{} scenarios'", program) : nearest;
}

Result<Scenario> load_built_in(const Harness& harness, std::string_view name, int depth) {
  const BuiltInScenario* found = find_built_in(harness, name);
  if (!found)
    return fail(ErrorCode::kInvalid,
                fmt::format("there is no built-in scenario '{}'{}", name, nearest_scenario(harness, name)));
  if (depth > kMostExtensions) return fail(ErrorCode::kInvalid, fmt::format("scenario '{}' extends itself", name));
  return load(harness, fmt::format("scenario {}", name), depth, found->toml);
}

}  // namespace

const sim::SystemKind* Harness::find(std::string_view system) const {
  const auto found = std::ranges::find(systems, system, &sim::SystemKind::name);
  return found == systems.end() ? nullptr : &*found;
}

std::vector<std::string_view> Harness::system_names() const {
  std::vector<std::string_view> names;
  for (const sim::SystemKind& system : systems) names.push_back(system.name);
  return names;
}

Result<Scenario> load_scenario(const Harness& harness, const std::string& name_or_path) {
  if (find_built_in(harness, name_or_path)) return load_built_in(harness, name_or_path, 0);
  if (const sim::SystemKind* system = harness.find(name_or_path))
    return Scenario{system, system->what, sim::Options(*system->options)};
  std::error_code error;
  const std::filesystem::file_status status = std::filesystem::status(name_or_path, error);
  if (status.type() == std::filesystem::file_type::not_found) {
    const std::string advice =
        name_or_path.contains('=') ? "; write --set in front of an option" : nearest_scenario(harness, name_or_path);
    return fail(ErrorCode::kInvalid, fmt::format("there is no scenario and no file '{}'{}", name_or_path, advice));
  }
  // `sim --verify` and the cases of stock programs read the scenario again.
  if (std::filesystem::is_fifo(status))
    return fail(ErrorCode::kInvalid,
                fmt::format("{} is a pipe, but a scenario is read more than once; save it in a file", name_or_path));
  if (harness.load_compose && (name_or_path.ends_with(".yaml") || name_or_path.ends_with(".yml"))) {
    GuestScenario services = TRY(harness.load_compose(name_or_path));
    return Scenario{services.system, services.system->what, std::move(services.options)};
  }
  return load(harness, name_or_path, 0, TRY(read_text(name_or_path, kMaxScenarioBytes)));
}

std::string name_of(uint64_t seed, const sim::Branches& branches) {
  return branches.empty() ? fmt::format("seed {}", seed)
                          : fmt::format("seed {}, branch {}", seed, sim::to_text(branches));
}

void add_settings(CLI::App& command, std::vector<std::string>& settings) {
  command.add_option("--set", settings, "override options of the scenario or case: name=value ...")
      ->take_all()
      ->allow_extra_args(false)
      ->delimiter(',');
}

Result<void> set_option(sim::Options& options, std::string_view name, std::string_view text) {
  Result<void> as_written = options.set(name, text);
  const auto place = options.table().find(name);
  if (as_written || !place) return as_written;
  const sim::OptionSpec& spec = options.table()[*place];
  const size_t dots = text.find("..");
  std::string rewritten = in_known_unit(spec, text.substr(0, dots));
  if (dots != std::string_view::npos) rewritten += ".." + in_known_unit(spec, text.substr(dots + 2));
  return options.set(name, rewritten);
}

Result<void> apply_settings(sim::Options& options, const std::vector<std::string>& settings) {
  for (const std::string& setting : settings) {
    if (without_blanks(setting).empty()) continue;
    const size_t equals = setting.find('=');
    if (equals == std::string::npos)
      return fail(ErrorCode::kInvalid, fmt::format("--set {}: write name=value", setting));
    const std::string_view text = setting;
    auto set = set_option(options, without_blanks(text.substr(0, equals)).substr(0, kMaxTomlKeyBytes),
                          text.substr(equals + 1));
    if (!set) return fail(ErrorCode::kInvalid, fmt::format("--set {}: {}", setting, set.error().message));
  }
  return {};
}

Result<sim::Recipe> make_recipe(const Harness& harness, const std::string& scenario,
                                const std::vector<std::string>& settings) {
  Scenario loaded = TRY(load_scenario(harness, scenario));
  TRY(apply_settings(loaded.options, settings));
  if (loaded.system->check_faults)
    if (const auto checked = loaded.system->check_faults(loaded.options); !checked)
      return fail(ErrorCode::kInvalid, fmt::format("{}: {}", scenario, checked.error().message));
  return sim::Recipe{.system = loaded.system, .scenario = scenario, .options = std::move(loaded.options)};
}

}  // namespace mneme::cmd
