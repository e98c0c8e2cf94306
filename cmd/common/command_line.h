// Parses the command line of any program, and runs the sub-command that it names.
#pragma once

#include <functional>
#include <string>
#include <string_view>

// CLI11 takes seconds to compile, so only the files that define flags include it, through flags.h.
namespace CLI {
class App;
}

namespace mneme::cmd {

// A function add_NAME(app, run) defines a sub-command of `app`. If the command line calls that sub-command, parsing
// sets `run` to the function that executes it and returns the exit code.
using Run = std::function<int()>;

// Adds the options that all sub-commands have. To be called before any sub-command is added, because a sub-command
// inherits from `app` that options of its parents may stand after its name.
void set_up(CLI::App& app);
// Says what to do instead if `command` does not know `word`, such as "--port". An empty word: a required argument is
// missing. Returns the end of a sentence, or nothing.
using Advisor = std::string (*)(const CLI::App& command, std::string_view word);
// Parses the command line and runs the sub-command that it names. Returns the exit code.
int parse_and_run(CLI::App& app, Run& run, int argc, char** argv, Advisor advisor = nullptr);

}  // namespace mneme::cmd
