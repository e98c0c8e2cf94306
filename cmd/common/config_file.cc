#include "cmd/common/config_file.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <ranges>

#include "cmd/common/flags.h"
#include "cmd/input/redis_conf.h"
#include "cmd/input/text_file.h"
#include "cmd/input/toml_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// The name of an option in a file: "jobs" for -j,--jobs, and "scenario" for the argument SCENARIO.
std::string key_of(const CLI::Option& option) {
  std::string name = option.get_name(false, false);
  name = name.substr(name.find_first_not_of('-'));
  std::ranges::transform(name, name.begin(), to_lower);
  return name;
}

std::optional<std::string> argument_of(const toml::node& value) {
  if (auto text = value.value_exact<std::string>()) return text;
  if (auto number = value.value_exact<int64_t>()) return std::to_string(*number);
  if (auto truth = value.value_exact<bool>()) return *truth ? "true" : "false";
  return std::nullopt;
}

// Gives the option a value, or the values of a list if the option takes several. Returns false if a value has the wrong
// type.
bool add_arguments(CLI::Option& option, const toml::node& value) {
  const auto add = [&option](const toml::node& one) {
    const auto argument = argument_of(one);
    if (argument) option.add_result(*argument);
    return argument.has_value();
  };
  const toml::array* list = value.as_array();
  return list && option.get_expected_max() > 1 ? std::all_of(list->begin(), list->end(), add) : add(value);
}

// Reads the options that neither the command line nor the environment has set. CLI11 can read files, too, but only for
// the main command, and it ignores unknown keys.
void read_config(CLI::App& app, const std::string& path) {
  auto refuse = [&](const toml::source_region& region, std::string_view what) {
    throw CLI::ValidationError("--config", fmt::format("{}:{}: {}", path, region.begin.line, what));
  };
  refuse_wrong_variables(app);
  std::map<std::string, CLI::Option*, std::less<>> options;
  for (CLI::App* at = &app; at; at = at->get_parent())
    for (CLI::Option* option : at->get_options())
      if (!option->get_envname().empty()) options.emplace(key_of(*option), option);
  options.erase("config");
  auto text = read_text(path, kMaxConfigBytes);
  if (!text) throw CLI::ValidationError("--config", text.error().message);
  const auto table = parse_toml(path, *text);
  if (const auto advice = table || !options.contains("max-clients") ? std::nullopt : explain_redis_conf(*text))
    throw CLI::ValidationError("--config", fmt::format("{}: {}", path, *advice));
  if (!table) throw CLI::ValidationError("--config", table.error().message);
  for (auto& [key, value] : *table) {
    const auto found = options.find(key.str());
    if (found == options.end()) {
      const auto keys = std::views::keys(options);
      refuse(key.source(), fmt::format("unknown key '{}'{}", key.str(),
                                       suggestion(key.str(), std::vector<std::string_view>(keys.begin(), keys.end()))));
    }
    CLI::Option* option = found->second;
    if (option->count() > 0) continue;
    if (!add_arguments(*option, value))
      refuse(value.source(), fmt::format("'{}' must be text, a whole number, true or false", key.str()));
    try {
      option->run_callback();
    } catch (const CLI::ValidationError& error) {
      refuse(value.source(), error.what());
    } catch (const CLI::ConversionError&) {
      refuse(value.source(), fmt::format("'{}' cannot be '{}'", key.str(), fmt::join(option->results(), ",")));
    }
  }
}

}  // namespace

void add_config(CLI::App& app, const std::string& prefix, Configurable which) {
  app.add_option_function<std::string>(
         "--config", [&app](const std::string& path) { read_config(app, path); },
         "TOML file with options: the keys are the names here without --")
      ->type_name("FILE");
  for (CLI::Option* option : app.get_options()) {
    if (option == app.get_help_ptr() || !option->get_envname().empty()) continue;
    if (which == Configurable::kFlagsOnly && option->get_positional()) continue;
    std::string name = key_of(*option);
    for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c == '-' ? '_' : c;
    option->envname(prefix + name);
  }
}

}  // namespace mneme::cmd
