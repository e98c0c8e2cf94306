#include "cmd/systems/guest_command.h"

#include <fcntl.h>
#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <list>
#include <random>

#include "cmd/common/child_program.h"
#include "cmd/common/config_file.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/messages.h"
#include "cmd/input/toml_file.h"
#include "cmd/sim/guests/failure_core.h"
#include "cmd/sim/seed_process.h"
#include "cmd/sim/sim_flags.h"
#include "core/base/printable.h"
#include "core/base/text.h"
#include "sim/guest/test/test_run.h"

namespace mneme::cmd {

namespace {

namespace fs = std::filesystem;
using Texts = std::vector<std::string>;

std::string name_of_variable(const std::string& variable) { return variable.substr(0, variable.find('=')); }

Texts own_environment() {
  Texts variables;
  for (char** at = environ; *at != nullptr; ++at) variables.emplace_back(*at);
  return variables;
}

fs::path path_of_values(const std::string& id) { return state_folder() / "environments" / fs::path(id).filename(); }

void remove_old_values(const fs::path& folder) {
  constexpr std::chrono::days kKeptFor(30);
  std::error_code ignored;
  for (fs::directory_iterator at(folder, ignored); at != end(at); at.increment(ignored))
    if (const std::string name = at->path().filename();
        name.size() == 16 && whole_number<uint64_t>(name, 16) &&
        at->last_write_time(ignored) < fs::file_time_type::clock::now() - kKeptFor)
      fs::remove(at->path(), ignored);
}

// Errors are ignored: the file is then missing, as it would be on another machine.
void save_values(const fs::path& path, const Texts& variables) {
  std::error_code ignored;
  fs::create_directories(path.parent_path(), ignored);
  remove_old_values(path.parent_path());
  const int file = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (file < 0) return;
  std::string bytes;
  for (const std::string& variable : variables) bytes += variable + '\0';
  if (::write(file, bytes.data(), bytes.size()) != std::ssize(bytes)) fs::remove(path, ignored);
  ::close(file);
}

Texts load_values(const std::string& id, const Texts& names) {
  Texts variables, missing;
  std::ifstream file(path_of_values(id));
  for (std::string variable; std::getline(file, variable, '\0');) variables.push_back(variable);
  if (!variables.empty()) return variables;
  for (const std::string& name : names)
    if (const char* value = std::getenv(name.c_str()))
      variables.push_back(name + "=" + value);
    else
      missing.push_back(printable(name));
  constexpr size_t kMaxNamed = 8;
  if (!missing.empty())
    warn(fmt::format("the test had variables that are not set here; set those that it needs: {}{}",
                     fmt::join(std::span(missing).first(std::min(missing.size(), kMaxNamed)), " "),
                     missing.size() > kMaxNamed ? ", and more that the case lists" : ""));
  return variables;
}

std::string toml_list(const Texts& texts) {
  Texts quoted;
  std::ranges::transform(texts, std::back_inserter(quoted), toml_string);
  return fmt::format("[{}]", fmt::join(quoted, ", "));
}

std::string definition_of(const sim::guest::Test& test, const Texts& names, const std::string& values) {
  const std::chrono::year_month_day date(test.date);
  return fmt::format(
      "[test]\ncommand = {}\nfolder = {}\ndate = {:04}-{:02}-{:02}\nvariables = {}\nvalues = {}\nhidden = {}\n",
      toml_list(test.arguments), toml_string(test.folder), static_cast<int>(date.year()),
      static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()), toml_list(names), toml_string(values),
      toml_list(test.hidden));
}

// Returns nullopt if the node is not a list of strings.
std::optional<Texts> texts_of(toml::node_view<const toml::node> node) {
  if (!node.is_array()) return {};
  Texts texts;
  for (const toml::node& item : *node.as_array()) {
    if (!item.is_string()) return {};
    texts.push_back(**item.as_string());
  }
  return texts;
}

// Returns the name for the test's cases: the program, and its first argument that is not an option.
[[maybe_unused]] std::string name_of_test(const Texts& arguments) {
  constexpr size_t kMaxBytes = 60;
  std::string name = fs::path(arguments.front()).stem();
  const auto is_word = [](const std::string& one) { return !one.starts_with('-') && !one.contains(' '); };
  if (const auto word = std::find_if(arguments.begin() + 1, arguments.end(), is_word); word != arguments.end())
    name += "-" + fs::path(*word).stem().string();
  std::erase_if(name, [](unsigned char c) { return !std::isalnum(c) && c != '_' && c != '-'; });
  return name.substr(0, std::min(name.find_last_not_of('-') + 1, kMaxBytes));
}

Result<sim::Recipe> recipe_of([[maybe_unused]] const sim::guest::Test& test, [[maybe_unused]] std::string definition) {
#ifdef __x86_64__
  static std::list<sim::SystemKind> systems;  // Static, because recipes point to these.
  sim::SystemKind& system = systems.emplace_back(sim::guest::system_of(test));
  Texts words;
  std::ranges::transform(test.arguments, std::back_inserter(words), shell_word);
  system.what = fmt::to_string(fmt::join(words, " "));
  system.definition = std::move(definition);
  return sim::Recipe{.system = &system,
                     .scenario = name_of_test(test.arguments),
                     .options = sim::guest::default_options_of_test(system)};
#else
  return fail(ErrorCode::kUnsupported, "tests can be simulated only on x86-64");
#endif
}

bool is_case(const fs::path& path) {
  std::string first;
  std::ifstream file(path);
  return std::getline(file, first) && first == "# mneme case";
}

// True unless the folder has files of the user. The names of a case's other files begin with the stem of the case file.
bool has_only_cases(const fs::path& folder) {
  std::error_code error;
  Texts names, stems;
  for (fs::directory_iterator at(folder, error); at != fs::directory_iterator(); at.increment(error)) {
    names.push_back(at->path().filename());
    if (at->path().extension() == ".case" && is_case(at->path()))
      stems.push_back(names.back().substr(0, names.back().find('.')));
  }
  return std::ranges::all_of(names, [&](const std::string& name) {
    return std::ranges::any_of(stems, [&](const std::string& stem) { return name.starts_with(stem); });
  });
}

// Returns the output paths to hide from the test. A test that lists its folder must not see them appear, or its failure
// would not repeat.
Texts outputs_of(const SimFlags& flags) {
  Texts outputs;
  std::error_code ignored;
  if (!flags.junit.empty()) outputs.push_back(flags.junit);
  if (has_only_cases(flags.out) && !fs::equivalent(flags.out, ".", ignored)) outputs.push_back(flags.out);
  return outputs;
}

// Checks that the program exists, searching as execvp() does.
Result<void> check_program(const std::string& name) {
  std::string folders = name.contains('/') ? "" : std::getenv("PATH") ?: "/bin:/usr/bin";
  std::istringstream list(folders + ":");
  std::error_code ignored;
  for (std::string folder; std::getline(list, folder, ':');)
    if (const fs::path path = fs::path(folder) / name;
        fs::is_regular_file(path, ignored) && ::access(path.c_str(), X_OK) == 0)
      return {};
  const std::string advice = fs::is_regular_file(name, ignored)
                                 ? name.contains('/') ? "; it is not executable" : "; write ./" + printable(name)
                             : name.contains(' ') || name.contains('=')
                                 ? "; for a line of the shell, write -- sh -c 'LINE'"
                                 : "";
  return fail(ErrorCode::kInvalid, fmt::format("there is no program '{}'{}", printable(name), advice));
}

int run_test(const SimFlags& flags, const Texts& command, const Harness& harness) {
  if (const auto found = check_program(command.front()); !found) return complain(kUsage, found.error().message);
  std::error_code error;
  const sim::guest::Test test{command, own_environment(), fs::current_path(error),
                              std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now()),
                              outputs_of(flags)};
  if (error) return complain(kUsage, "the current folder cannot be read: " + error.message());
  Texts names;
  std::ranges::transform(test.environment, std::back_inserter(names), name_of_variable);
  std::random_device random;
  const std::string values = fmt::format("{:08x}{:08x}", random(), random());
  const std::string definition = definition_of(test, names, values);
  const auto written = parse_toml("the command", definition);
  if (!written || texts_of((*written)["test"]["command"]) != command || (*written)["test"]["folder"] != test.folder)
    return complain(kUsage,
                    "a case could not name this command or folder, because it is not UTF-8; call it from a script");
  auto recipe = recipe_of(test, definition);
  if (!recipe) return complain(kUsage, recipe.error().message);
  if (const auto set = apply_settings(recipe->options, flags.settings); !set)
    return complain(kUsage, set.error().message);
  if (const auto possible = recipe->system->check_faults(recipe->options); !possible)
    return complain(kUsage, possible.error().message);
  save_values(path_of_values(values), test.environment);
  const int exit = run_seeds(flags, *recipe, harness);
  // No case refers to the values.
  if (exit != kViolated && exit != kDiverged) fs::remove(path_of_values(values), error);
  return exit;
}

}  // namespace

Result<sim::Recipe> load_test_command(std::string_view toml) {
  const toml::table file = TRY(parse_toml("the test", std::string(toml)));
  const auto table = file["test"];
  const std::optional<Texts> command = texts_of(table["command"]), names = texts_of(table["variables"]);
  const std::optional<toml::date> date = table["date"].value<toml::date>();
  const std::string values = table["values"].value_or("");
  constexpr int kFirstYear = 2000, kLastYear = 2200;
  if (!command || command->empty() || !names || !date || date->year < kFirstYear || date->year > kLastYear ||
      !table["folder"].is_string())
    return fail(ErrorCode::kInvalid, "[test] needs the lists `command` and `variables`, a `folder` and a `date`");
  sim::guest::Test test{*command, load_values(values, *names), table["folder"].value_or(""),
                        std::chrono::year(date->year) / date->month / date->day,
                        texts_of(table["hidden"]).value_or(Texts())};
  const std::string definition = definition_of(test, *names, values);
  if (std::error_code ignored; !fs::path(test.folder).is_absolute() || !fs::is_directory(test.folder, ignored)) {
    warn(fmt::format("there is no folder {} here, so the test runs in the current one", printable(test.folder)));
    test.folder = fs::current_path(ignored);
  }
  return recipe_of(test, definition);
}

void add_test(CLI::App& app, Run& run, const Harness& harness) {
  const auto flags = std::make_shared<SimFlags>();
  const auto command = std::make_shared<Texts>();
  CLI::App* test = app.add_subcommand("test", "Run a test command with many schedules, to make a flaky test fail");
  test->add_option("COMMAND", *command, "the program and its arguments, after --")->required();
  add_seed_flags(*test, *flags);
  add_config(*test, "MNEME_TEST_");
  test->footer(
      "The command runs in this folder and with this environment, but its writes are private, and it has no network\n"
      "beyond its own machine. Its exit code is the verdict. Each seed stalls its threads at other places.\n\n"
      "Examples:\n  mneme test -- ./pool_test\n  mneme test --for 5m -- pytest tests/test_pool.py");
  test->callback([flags, command, &run, &harness] {
    run = [flags, command, &harness] { return run_test(*flags, *command, harness); };
  });
}

}  // namespace mneme::cmd
