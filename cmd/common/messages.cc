#include "cmd/common/messages.h"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <optional>

#include "cmd/common/safe_line.h"
#include "core/base/printable.h"

namespace mneme::cmd {

std::string program = "mneme";
void (*log_sentence)(bool, std::string_view) = nullptr;

namespace {

// Prints "PREFIX: SENTENCE". A very long sentence loses its middle, because its start names the place of a mistake and
// its end says what to do.
void print_sentence(std::string_view prefix, std::string_view sentence) {
  constexpr size_t kEndBytes = 3000;
  std::string line = fmt::format("{}: ", prefix);
  if (sentence.size() > 2 * kEndBytes)
    line += fmt::format("{} ... {}", sentence.substr(0, kEndBytes), sentence.substr(sentence.size() - kEndBytes));
  else
    line += sentence;
  // fputs() ignores a closed stderr; fmt::print() would throw.
  std::fputs((safe_line(line) + "\n").c_str(), stderr);
}

bool stderr_can_rewrite_lines() {
  const char* terminal = std::getenv("TERM");
  return ::isatty(STDERR_FILENO) && !(terminal && std::string_view(terminal) == "dumb");
}

}  // namespace

int complain(int exit, std::string_view sentence) {
  if (log_sentence)
    log_sentence(true, sentence);
  else
    print_sentence(program.substr(program.rfind('/') + 1), sentence);
  return exit;
}

void warn(std::string_view sentence) {
  if (log_sentence)
    log_sentence(false, sentence);
  else
    print_sentence("warning", sentence);
}

void log_progress(std::string_view text) {
  using Clock = std::chrono::steady_clock;
  constexpr std::chrono::seconds kInterval(10);
  if (stderr_can_rewrite_lines()) return show_progress(text);
  static Clock::time_point due = Clock::now() + kInterval;
  if (Clock::now() < due) return;
  due = Clock::now() + kInterval;
  print_sentence("progress", text);
}

void show_progress(std::string_view text) {
  using Clock = std::chrono::steady_clock;
  static std::optional<Clock::time_point> shown;  // when the line was last written; none: there is no line
  if (!stderr_can_rewrite_lines()) return;
  if (text.empty() ? !shown : shown && Clock::now() - *shown < std::chrono::milliseconds(200)) return;
  std::fputs(fmt::format("\r\033[K{}", printable(text)).c_str(), stderr);
  std::fflush(stderr);
  shown = text.empty() ? std::nullopt : std::optional(Clock::now());
}

}  // namespace mneme::cmd
