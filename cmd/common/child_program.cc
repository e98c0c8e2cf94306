#include "cmd/common/child_program.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdlib>

namespace mneme::cmd {

std::optional<std::string> output_of(std::vector<std::string> arguments, std::vector<std::string> variables) {
  ProgramOutput output = run_program(std::move(arguments), std::move(variables), ErrorOutput::kDiscarded);
  if (!output.succeeded) return std::nullopt;
  return std::move(output.text);
}

ProgramOutput run_program(std::vector<std::string> arguments, std::vector<std::string> variables, ErrorOutput errors) {
  int out[2];
  if (::pipe2(out, O_CLOEXEC) != 0) return {};
  const pid_t pid = ::fork();
  if (pid == 0) {
    ::dup2(out[1], STDOUT_FILENO);
    ::dup2(errors == ErrorOutput::kKept ? out[1] : ::open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
    for (std::string& variable : variables) ::putenv(variable.data());
    ::execvp(arguments.front().c_str(), as_argv(arguments).data());
    _exit(127);
  }
  ::close(out[1]);
  std::string output;
  char buffer[4096];
  for (ssize_t got = -1; got != 0;) {
    got = ::read(out[0], buffer, sizeof buffer);
    if (got < 0 && errno != EINTR) break;
    if (got > 0) output.append(buffer, static_cast<size_t>(got));
  }
  ::close(out[0]);
  int status = -1;
  while (pid > 0 && ::waitpid(pid, &status, 0) < 0 && errno == EINTR) continue;
  return {status == 0, std::move(output)};
}

std::vector<char*> as_argv(std::vector<std::string>& arguments) {
  std::vector<char*> argv(arguments.size() + 1);
  for (size_t i = 0; i < arguments.size(); ++i) argv[i] = arguments[i].data();
  return argv;
}

std::string shell_word(std::string_view text) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || std::string_view("%+,-./:=@_").contains(c);
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return std::string(text);
  std::string word = "'";
  for (const char c : text) word += c == '\'' ? std::string(R"('"'"')") : std::string(1, c);
  return word + "'";
}

}  // namespace mneme::cmd
