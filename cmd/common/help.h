// Writes the text of --help, in the same form with every version of CLI11. script/helps.py parses it.
//
//   Options:
//     --max-clients N             limit of client connections [1 to 1000000; default: 10000]
//     --io adaptive|thread        how to wait for the disk [default: adaptive]
//
//   Each option is also a variable, such as MNEME_MAX_CLIENTS for --max-clients.
//
// The brackets may also say "repeatable", "needs --a", "excludes --b, --c", and "variable: NAME" or "no variable" if
// the option does not follow the example.
#pragma once

#include <CLI/CLI.hpp>
#include <string>
#include <string_view>
#include <vector>

namespace mneme::cmd {

struct HelpSection {
  std::string_view title;
  // Flags in the order of the help. A word after the flag names its value, as in "--data DIR".
  std::vector<std::string_view> flags;
};

// Lists the options of `command` in these sections, and the rest under "Other options". The texts must be literals.
void divide_help(CLI::App& command, std::vector<HelpSection> sections);

// Lists under `title` the sub-commands that `app` has so far, unless they have a title already or are hidden. A title
// begins with "Commands".
void group_commands(CLI::App& app, const std::string& title);

// Gives `app` and its sub-commands this form of help. To be called after all sub-commands are added.
void format_help(CLI::App& app);

}  // namespace mneme::cmd
