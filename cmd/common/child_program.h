// Runs another program, without a shell.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace mneme::cmd {

// Runs a program to its end, and returns its stdout. Discards its stderr. The first of `arguments` is looked up in
// PATH. Each of `variables` is "NAME=value", and is set in the program's environment. Returns nullopt if the program
// cannot be started, or does not exit with 0.
std::optional<std::string> output_of(std::vector<std::string> arguments, std::vector<std::string> variables = {});

enum class ErrorOutput : uint8_t { kDiscarded, kKept };
struct ProgramOutput {
  bool succeeded = false;
  std::string text;
};
// Like output_of(), but also returns the output of a program that fails. With kKept, the text includes stderr.
ProgramOutput run_program(std::vector<std::string> arguments, std::vector<std::string> variables, ErrorOutput errors);

// Returns pointers to the arguments, followed by a null pointer.
std::vector<char*> as_argv(std::vector<std::string>& arguments);
// Quotes `text` for a printed command, if a shell would not take it as one word.
std::string shell_word(std::string_view text);

}  // namespace mneme::cmd
