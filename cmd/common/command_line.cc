// Implements set_up() and parse_and_run() of common.h: parsing of the command line, for all programs.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <system_error>
#include <utility>

#include "cmd/common/common.h"
#include "cmd/common/flags.h"
#include "cmd/common/help.h"
#include "cmd/common/process.h"
#include "cmd/input/argument_secrets.h"
#include "cmd/input/redis_url.h"

namespace mneme::cmd {

namespace {

// CLI11 splits a positional argument such as "[1,2]" into the arguments 1 and 2. With this byte behind the bracket, the
// argument stays whole. No argument of a process can contain the byte.
constexpr char kEndMark = '\0';

void remove_end_marks(CLI::App& app) {
  for (CLI::Option* option : app.get_options())
    option->transform([](std::string text) {
      if (text.ends_with(kEndMark)) text.pop_back();
      return text;
    });
  for (CLI::App* command : app.get_subcommands({})) remove_end_marks(*command);
}

// Returns the sub-command that the command line names.
CLI::App& selected(CLI::App& app) {
  CLI::App* command = &app;
  while (!command->get_subcommands().empty()) command = command->get_subcommands().front();
  return *command;
}

// Says in a sentence what is wrong with the command line. If an argument is unknown, names the nearest that is known.
std::string mistake(CLI::App& app, const CLI::ParseError& error) {
  const CLI::App& command = selected(app);
  std::vector<std::string> commands;
  for (const CLI::App* one : command.get_subcommands([](const CLI::App* c) { return !c->get_group().empty(); }))
    commands.push_back(one->get_name());
  const std::vector<std::string> unknown = app.remaining(true);
  if (unknown.empty()) {
    if (!commands.empty() && error.get_name() == "RequiredError")
      return fmt::format("a command is missing: {}", fmt::join(commands, ", "));
    constexpr std::string_view kNotConverted = "Could not convert: ";
    std::string sentence = error.what();
    if (sentence.starts_with(kNotConverted)) sentence = sentence.substr(kNotConverted.size()) + " is not a valid value";
    if (const size_t at = sentence.find(": At Most 1 required"); at != std::string::npos)
      sentence = sentence.substr(0, at) + " can be given only once";
    return sentence;
  }
  std::vector<std::string> words;
  const bool is_option = unknown.front().starts_with("-");
  if (is_option)
    for (const CLI::App* at = &command; at; at = at->get_parent())
      for (const CLI::Option* option : at->get_options())
        for (const std::string& name : option->get_lnames()) words.push_back("--" + name);
  else
    words = commands;
  const std::string word = unknown.front().substr(0, unknown.front().find(is_option ? '=' : kEndMark));
  if (is_option && std::ranges::count(words, word) > 0 && std::ranges::count(command.remaining(), unknown.front()) == 0)
    return fmt::format("{} is an option of '{}'; put it after the command", word, command.get_name());
  const std::vector<std::string_view> known(words.begin(), words.end());
  return fmt::format("unknown {} '{}'{}",
                     is_option       ? "option"
                     : words.empty() ? "argument"
                                     : "command",
                     word, nearest_of(word, known));
}

// Returns the arguments, the last one first. Makes "--set a=1 --set b=2" of "--set a=1 b=2", because for CLI11 the last
// word could also be the argument of a sub-command.
std::vector<std::string> reversed_arguments(int argc, char** argv) {
  std::vector<std::string> arguments;
  bool settings = false;  // all arguments since the last --set belong to it
  for (int i = 1; i < argc; ++i) {
    const std::string_view argument = argv[i];
    const bool first = i > 1 && std::string_view(argv[i - 1]) == "--set";
    settings = first || (settings && argument.contains('=') && !argument.starts_with('-'));
    if (settings && !first) arguments.emplace_back("--set");
    arguments.emplace_back(argument);
    const std::string_view before = argv[i - 1];
    const bool follows_option = before.starts_with("--") && before != "--";
    if (argument.starts_with('[') && argument.ends_with(']') && !follows_option) arguments.back() += kEndMark;
  }
  std::ranges::reverse(arguments);
  return arguments;
}

// Hides the environment variables of each sub-command until the command line names that sub-command. Otherwise CLI11
// reads the variables of all sub-commands, and overwrites a flag that several of them share, such as --node.
void defer_variables(CLI::App& app) {
  for (CLI::App* command : app.get_subcommands({})) {
    std::vector<std::pair<CLI::Option*, std::string>> variables;
    for (CLI::Option* option : command->get_options()) {
      variables.emplace_back(option, option->get_envname());
      option->envname("");
    }
    command->preparse_callback([variables](size_t) {
      for (const auto& [option, name] : variables) option->envname(name);
    });
    defer_variables(*command);
  }
}

// Returns `exit`, or kIo if the results on stdout could not be written, for example to a full disk.
int finish_output(int exit) { return output_is_lost() ? complain(kIo, "cannot write the results to stdout") : exit; }

}  // namespace

void set_up(CLI::App& app) {
  app.require_subcommand(1);
  app.add_option("--color", color_mode, "whether to print colours; auto: on terminals, unless NO_COLOR is set")
      ->check(one_of({"auto", "always", "never"}))
      ->envname("MNEME_COLOR");
  app.fallthrough();
}

int parse_and_run(CLI::App& app, Run& run, int argc, char** argv) {
  // The restart comes before parsing, because a file of options may be a pipe, which can be read only once.
  const std::string_view first = argc > 1 ? argv[1] : "";
  if (first == "sim" || first == "shrink") restart_with_allocator_settings(kAllocatorOfSimulations, argv);
  if (first == "node") restart_with_allocator_settings(kAllocatorOfNodes, argv);
  std::vector<std::string> arguments = reversed_arguments(argc, argv);
  hide_passwords({argv, static_cast<size_t>(argc)});
  try {
    app.name(program);
    format_help(app);
    defer_variables(app);
    read_numbers_as_decimal(app);
    remove_end_marks(app);
    app.parse(std::move(arguments));
    refuse_wrong_variables(selected(app));
  } catch (const CLI::ParseError& error) {
    if (error.get_exit_code() == 0) return finish_output(app.exit(error));
    std::string command = program;
    for (const CLI::App* at = &app; at != &selected(app);) {
      at = at->get_subcommands().front();
      command += " " + at->get_name();
    }
    return complain(kUsage, fmt::format("{}; see '{} --help'", without_url_logins(mistake(app, error)), command));
  }
  try {
    return finish_output(run());
  } catch (const std::system_error&) {
    // fmt::print() throws if the buffer of stdout is full and cannot be written.
    if (!std::ferror(stdout)) throw;
    return finish_output(kIo);
  }
}

}  // namespace mneme::cmd
