#include "cmd/common/command_line.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdio>
#include <system_error>
#include <utility>

#include "cmd/common/colors.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/flags.h"
#include "cmd/common/help.h"
#include "cmd/common/messages.h"
#include "cmd/common/process.h"
#include "cmd/common/word_match.h"
#include "cmd/input/argument_secrets.h"
#include "cmd/input/redis_url.h"

namespace mneme::cmd {

namespace {

// CLI11 splits a positional argument such as "[1,2]" into the arguments 1 and 2. With this byte after the closing
// bracket, the argument stays whole. No argument of a process can contain the byte.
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

std::vector<const CLI::App*> visible_commands(const CLI::App& command) {
  return command.get_subcommands([](const CLI::App* one) { return !one->get_group().empty(); });
}

// The long options of the command and its parents, with their dashes.
std::vector<std::string> long_options(const CLI::App& command) {
  std::vector<std::string> options;
  for (const CLI::App* at = &command; at; at = at->get_parent())
    for (const CLI::Option* option : at->get_options())
      for (const std::string& name : option->get_lnames()) options.push_back("--" + name);
  return options;
}

// Returns advice for a word that is right in another form: "help" for --help, or "init" for `cluster init`. Returns an
// empty string for any other word.
std::string other_form(const CLI::App& command, const std::string& word) {
  if (std::ranges::count(long_options(command), "--" + word) > 0) return "write --" + word;
  std::vector<std::string> paths;
  for (const CLI::App* child : visible_commands(command))
    for (const CLI::App* grandchild : visible_commands(*child))
      if (grandchild->get_name() == word) paths.push_back(fmt::format("'{} {}'", child->get_name(), word));
  return paths.empty() ? "" : fmt::format("write {}", fmt::join(paths, " or "));
}

// Rewrites the error messages of CLI11 that people do not understand.
std::string plain_message(std::string error_message) {
  constexpr std::string_view kNotConverted = "Could not convert: ";
  if (error_message.starts_with(kNotConverted))
    return error_message.substr(kNotConverted.size()) + " is not a valid value";
  if (const size_t at = error_message.find(": At Most 1 required"); at != std::string::npos)
    return error_message.substr(0, at) + " can be given only once";
  return error_message;
}

// Returns the error message for a wrong command line. For an unknown argument, the message ends with advice, or else
// with the nearest known word.
std::string mistake(CLI::App& app, const CLI::ParseError& error, Advisor advisor) {
  const CLI::App& command = selected(app);
  const auto advice_on = [&](std::string_view word) { return advisor ? advisor(command, word) : ""; };
  std::vector<std::string> commands;
  for (const CLI::App* one : visible_commands(command)) commands.push_back(one->get_name());
  const std::vector<std::string> unknown = app.remaining(true);
  if (unknown.empty()) {
    if (error.get_name() != "RequiredError") return plain_message(error.what());
    if (!commands.empty()) return fmt::format("a command is missing: {}", fmt::join(commands, ", "));
    const std::string advice = advice_on("");
    return advice.empty() ? error.what() : fmt::format("{}; {}", error.what(), advice);
  }
  const bool is_option = unknown.front().starts_with("-");
  const std::vector<std::string> words = is_option ? long_options(command) : commands;
  const std::string word = unknown.front().substr(0, unknown.front().find(is_option ? '=' : kEndMark));
  if (is_option && std::ranges::count(words, word) > 0 && std::ranges::count(command.remaining(), unknown.front()) == 0)
    return fmt::format("{} is an option of '{}'; put it after the command", word, command.get_name());
  std::string advice = advice_on(word);
  if (advice.empty()) advice = other_form(command, word);
  const std::vector<std::string_view> known(words.begin(), words.end());
  return fmt::format("unknown {} '{}'{}",
                     is_option       ? "option"
                     : words.empty() ? "argument"
                                     : "command",
                     word, advice.empty() ? nearest_of(word, known) : "; " + advice);
}

// Users of redis-cli write "-h HOST". If that printed the help and exited with 0, a script would take it for success.
// Returns the error message, or an empty string if the user really wants the help.
std::string help_with_value(CLI::App& app, std::span<char* const> arguments, Advisor advisor) {
  const CLI::App& command = selected(app);
  if (!advisor || std::ranges::count(command.get_help_ptr()->get_snames(), "h") == 0) return "";
  const auto flag = std::ranges::find(arguments, std::string_view("-h"));
  if (arguments.end() - flag < 2 || flag[1][0] == '-') return "";
  for (const CLI::App* at = &command; at; at = at->get_parent())
    if (at->get_name() == flag[1]) return "";
  const std::string advice = advisor(command, "-h");
  return advice.empty() ? "" : "-h prints the help, and takes no value; " + advice;
}

// Returns the arguments, the last one first. Rewrites "--set a=1 b=2" as "--set a=1 --set b=2", because CLI11 could
// take the last word for the argument of a sub-command.
std::vector<std::string> reversed_arguments(int argc, char** argv) {
  std::vector<std::string> arguments;
  bool settings = false;  // True while all arguments since the last --set are its values.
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

int parse_and_run(CLI::App& app, Run& run, int argc, char** argv, Advisor advisor) {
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
    const bool wants_help = error.get_exit_code() == 0;
    const std::string error_message =
        wants_help ? help_with_value(app, {argv, static_cast<size_t>(argc)}, advisor) : mistake(app, error, advisor);
    if (wants_help && error_message.empty()) return finish_output(app.exit(error));
    std::string command = program;
    for (const CLI::App* at = &app; at != &selected(app);) {
      at = at->get_subcommands().front();
      command += " " + at->get_name();
    }
    return complain(kUsage, fmt::format("{}; see '{} --help'", without_url_logins(error_message), command));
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
