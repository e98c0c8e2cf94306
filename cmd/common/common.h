// Helpers for all sub-commands: exit codes, registration and terminal output.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/input/values.h"
#include "core/base/error.h"

// CLI11 takes seconds to compile, so only the files that define flags include it, through flags.h.
namespace CLI {
class App;
}

namespace mneme::cmd {

// The exit codes, on which scripts depend. If several apply, the first of kHarness, kDiverged, kViolated and
// kInconclusive wins. If the results cannot be written to stdout, the exit code is kIo, whatever the results are.
enum Exit : int {
  kOk = 0,
  kViolated = 1,        // a property was violated; client: the command failed, or its outcome is unknown
  kUsage = 2,           // wrong arguments or input
  kDiverged = 3,        // the same seed ran differently twice
  kInconclusive = 4,    // a checker ran out of its budget
  kNotReproduced = 5,   // a saved case no longer fails
  kUnavailable = 69,    // a node, port or directory is unavailable, or the cluster refuses the change
  kHarness = 70,        // a bug in the simulator or in a checker
  kIo = 74,             // a file cannot be read or written, or is damaged
  kConfiguration = 78,  // the node cannot start with this configuration, secret or data directory
  kInterrupted = 130,
};

// Each add_*() function defines one sub-command of `app`. If the command line calls that sub-command, parsing sets
// `run` to the function that executes it and returns the exit code.
using Run = std::function<int()>;
void add_check(CLI::App& app, Run& run);
void add_node(CLI::App& app, Run& run);
void add_client(CLI::App& app, Run& run);
void add_cluster(CLI::App& app, Run& run);
void add_inspect(CLI::App& app, Run& run);
void add_verify(CLI::App& app, Run& run);
void add_backup_and_restore(CLI::App& app, Run& run);
void add_import(CLI::App& app, Run& run);
void add_export(CLI::App& app, Run& run);
void add_bench(CLI::App& app, Run& run);

// Adds the options that all sub-commands have. To be called before any sub-command is added, because a sub-command
// inherits from `app` that options of its parents may stand after its name.
void set_up(CLI::App& app);
// Says what to do instead if `command` does not know `word`, such as "--port". An empty word: a required argument is
// missing. Returns the end of a sentence, or nothing.
using Advisor = std::string (*)(const CLI::App& command, std::string_view word);
// Parses the command line and runs the sub-command that it names. Returns the exit code.
int parse_and_run(CLI::App& app, Run& run, int argc, char** argv, Advisor advisor = nullptr);

// Lets a TOML file (--config) and environment variables set each option that `app` has so far. The key is the option's
// name, and the variable is the name behind `prefix`: with the prefix "MNEME_", --max-clients can also be set by
// `max-clients = 100` and MNEME_MAX_CLIENTS=100. The command line comes before the environment, and that before the
// file. An option that has a variable already keeps it. With kFlagsOnly, positional arguments must be on the command
// line, so that a forgotten variable never chooses the node that `cluster remove` removes.
enum class Configurable : uint8_t { kAll, kFlagsOnly };
void add_config(CLI::App& app, const std::string& prefix, Configurable which = Configurable::kAll);

// How the program was called: argv[0]. Printed commands begin with it, so that they work when pasted.
extern std::string program;

// Escapes one character of each command of a CI system: "::" at the beginning, and "##[", "##vso[" or "##teamcity[" at
// any place.
std::string without_ci_commands(std::string line);
// Returns text that users or other programs have written as one line that is safe to print.
std::string safe_line(std::string_view text);

// Prints "PROGRAM: SENTENCE" on stderr as a safe_line(), without the program's path, and returns `exit`.
int complain(int exit, std::string_view sentence);
// Prints "warning: SENTENCE" in the same way.
void warn(std::string_view sentence);
// If not null, complain() and warn() pass their sentence to this function instead of printing it.
extern void (*log_sentence)(bool is_error, std::string_view sentence);

// suggestion() for a word of any length. Its cost grows with the word, and no long word is near a known one.
std::string nearest_of(std::string_view word, std::span<const std::string_view> known);

// True if something that was printed on stdout could not be written, for example to a full disk. False if the reader of
// the pipe has gone, as `head` does when it has seen enough.
bool output_is_lost();

// Shows one line about the progress on stderr, if that is a terminal, at most five times a second. "" removes the line,
// which must happen before any other output.
void show_progress(std::string_view text);
// The same for work that may take minutes. If stderr is no terminal, prints a whole line every ten seconds.
void log_progress(std::string_view text);

// Formats 1234567 as "1,234,567".
std::string grouped(uint64_t number);

// Breaks `text` at spaces into lines of at most 100 columns. Each line after the first begins with `indent` spaces.
std::string wrapped(std::string_view text, size_t indent);

// Returns the first 40 of `lines`, each indented by four spaces and wrapped.
std::string indented(std::string_view lines);

// True if `text` has `word`, not as a part of a longer word: "GET k1" names k1, "GET k12" does not.
bool names(std::string_view text, std::string_view word);

// Escape sequences for colours. All are empty if output to the descriptor has no colour: by default, if it is not a
// terminal, if NO_COLOR is set or if TERM is "dumb".
struct Colors {
  std::string_view red, green, yellow, bold, reset;
};
extern std::string color_mode;  // the argument of --color
Colors colors_for(int fd);

// Identifies this build: git revision, compiler, and "release" or "debug".
std::string build_id();

}  // namespace mneme::cmd
