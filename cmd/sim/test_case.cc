// Turns a program of Catch2 or GoogleTest, whose main() is not ours, into the harness of one of its simulations.
//
//   1. `MNEME_TEST_CASE=gtest:bank:Bank.Works tests replay 7` starts. Before main(), select_test() moves the arguments
//      into the environment, and executes `tests --gtest_filter=Bank.Works`.
//   2. In that program, select_test() takes the arguments back, and hides the framework's output.
//   3. The test reaches simulate_in_test(), which runs `replay 7` and ends the process.
//
// MNEME_TEST_CASE stays set, so the same steps work when the harness starts itself again, as for --verify.
#include "sim/run/test_case.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>

#include "cmd/common/child_program.h"
#include "cmd/common/exit_code.h"
#include "cmd/common/safe_line.h"
#include "cmd/sim/harness.h"
#include "cmd/sim/watch/crash_note.h"

namespace mneme::cmd {

namespace {

constexpr const char* kTestVariable = "MNEME_TEST_CASE";  // FRAMEWORK:SYSTEM:TEST; SYSTEM#2 is the second of that name

// What select_test() leaves for simulate_in_test().
struct SelectedTest {
  std::string name;  // The value of kTestVariable. If empty, the program runs its tests as usual.
  std::vector<std::string> arguments;
  int output = -1;  // the real stdout
  bool reached = false;
};

SelectedTest& selected_test() {
  static SelectedTest test;
  return test;
}

std::string own_path() { return std::filesystem::read_symlink("/proc/self/exe"); }
std::string variable_of_argument(size_t nth) { return fmt::format("MNEME_TEST_ARGUMENT_{}", nth); }

// Returns a command that runs only this test. The first failed assertion ends the process, because the framework never
// sees the failures that are counted in a seed's process.
std::vector<std::string> command_of_test(std::string_view selected) {
  const std::string name(selected.substr(selected.find(':', selected.find(':') + 1) + 1));
  if (selected.starts_with("gtest:"))
    return {own_path(), "--gtest_filter=" + name, "--gtest_break_on_failure", "--gtest_also_run_disabled_tests"};
  std::string pattern;
  for (const char c : name) {
    if (std::string_view("\\,[]\"~-").contains(c)) pattern += '\\';
    pattern += c;
  }
  return {own_path(), pattern, "--abort"};
}

[[noreturn]] void restart_with_test(std::string_view selected, std::span<char*> arguments) {
  for (size_t i = 0; i < arguments.size(); ++i) ::setenv(variable_of_argument(i).c_str(), arguments[i], 1);
  // These are meant for the process that runs all tests.
  for (const char* variable :
       {"GTEST_TOTAL_SHARDS", "GTEST_SHARD_INDEX", "GTEST_OUTPUT", "XML_OUTPUT_FILE", "TEST_PREMATURE_EXIT_FILE"})
    ::unsetenv(variable);
  std::vector<std::string> command = command_of_test(selected);
  ::execv(command.front().c_str(), as_argv(command).data());
  std::perror(command.front().c_str());
  ::_exit(kUnavailable);
}

void refuse_unreached_test() {
  if (selected_test().reached) return;
  const std::string error_message =
      fmt::format("{}={}: this program has no such test and system, or the test fails before its simulation",
                  kTestVariable, selected_test().name);
  std::fputs((safe_line(error_message) + "\n").c_str(), stderr);
  ::_exit(kUsage);
}

// glibc passes the arguments of main() to a constructor.
[[gnu::constructor]] void select_test(int argc, char** argv) {
  const char* selected = std::getenv(kTestVariable);
  if (!selected || *selected == '\0') return;
  SelectedTest& test = selected_test();
  test.name = selected;
  for (size_t i = 0; const char* argument = std::getenv(variable_of_argument(i).c_str()); ++i) {
    test.arguments.emplace_back(argument);
    ::unsetenv(variable_of_argument(i).c_str());
  }
  if (test.arguments.empty()) restart_with_test(test.name, {argv, static_cast<size_t>(argc)});
  test.output = ::fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0);
  const int nowhere = ::open("/dev/null", O_WRONLY);
  ::dup2(nowhere, STDOUT_FILENO);
  ::close(nowhere);
  std::atexit(refuse_unreached_test);
}

[[noreturn]] void become_harness(sim::SystemKind system) noexcept {
  SelectedTest& test = selected_test();
  test.reached = true;
  std::cout.flush();
  std::fflush(stdout);
  ::dup2(test.output, STDOUT_FILENO);
  ::close(test.output);
  // Catch2 would report these signals as a failure of its test.
  for (const int signal : kCrashSignals) std::signal(signal, SIG_DFL);
  for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_DFL);
  // Keeps the harness from starting the test once more, only for a faster allocator (cmd/common/process.h).
  ::setenv("GLIBC_TUNABLES", "", 0);
  // The harness begins each command that it prints with its first argument.
  test.arguments.front() = fmt::format("{}={} {}", kTestVariable, shell_word(test.name), shell_word(own_path()));
  const int exit =
      sim::main(static_cast<int>(test.arguments.size()), as_argv(test.arguments).data(), {std::move(system)});
  std::fflush(nullptr);
  ::_exit(exit);
}

// Returns the value of kTestVariable for the next simulation of this system in this test.
std::string name_next_simulation(const sim::RunningTest& test, std::string system) {
  static std::map<std::tuple<std::string, int64_t, std::string>, int> counts;
  std::ranges::replace(system, ':', '-');
  if (const int nth = ++counts[{test.name, test.began, system}]; nth > 1) system += fmt::format("#{}", nth);
  return fmt::format("{}:{}:{}", test.framework, system, test.name);
}

}  // namespace

}  // namespace mneme::cmd

namespace mneme::sim {

TestReport simulate_in_test(const RunningTest& test, SystemKind system, const std::vector<std::string>& arguments) {
  using namespace cmd;
  const std::string name = name_next_simulation(test, system.name);
  if (name == selected_test().name) become_harness(std::move(system));
  if (!selected_test().name.empty()) return {.passed = true};  // a later simulation of this test is wanted

  std::vector<std::string> command = {own_path(), "sim"};
  command.insert(command.end(), arguments.begin(), arguments.end());
  std::vector<std::string> variables = {fmt::format("{}={}", kTestVariable, name)};
  const auto by_default = [&](const char* variable, const std::string& value) {
    if (!std::getenv(variable)) variables.push_back(fmt::format("{}={}", variable, value));
  };
  // Tests may fail at the same seed of the same system, so each has a folder. Its path works from any directory.
  by_default("MNEME_SIM_OUT", std::filesystem::absolute(fmt::format("cases/{:08x}", xxh3(as_bytes(name)) >> 32)));
  by_default("MNEME_SIM_SHARD", "0/1");  // parallel jobs of CI divide the tests, and must not also divide their seeds
  ProgramOutput output = run_program(std::move(command), std::move(variables), ErrorOutput::kKept);
  if (!output.succeeded && output.text.empty()) output.text = "the test fails before its simulation\n";
  return {output.succeeded, std::move(output.text)};
}

}  // namespace mneme::sim
