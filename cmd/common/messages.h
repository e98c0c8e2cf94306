// Prints errors, warnings and progress on stderr.
#pragma once

#include <string>
#include <string_view>

namespace mneme::cmd {

// How the program was called: argv[0]. Printed commands begin with it, so that they work when pasted.
extern std::string program;

// Prints "PROGRAM: SENTENCE" on stderr as a safe_line(), without the program's path, and returns `exit`.
int complain(int exit, std::string_view sentence);
// Prints "warning: SENTENCE" in the same way.
void warn(std::string_view sentence);
// If not null, complain() and warn() pass their sentence to this function instead of printing it.
extern void (*log_sentence)(bool is_error, std::string_view sentence);

// Shows one line about the progress on stderr, if that is a terminal, at most five times a second. "" removes the line,
// which must happen before any other output.
void show_progress(std::string_view text);
// The same for work that may take minutes. If stderr is no terminal, prints a whole line every ten seconds.
void log_progress(std::string_view text);

}  // namespace mneme::cmd
