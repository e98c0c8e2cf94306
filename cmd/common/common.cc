#include "cmd/common/common.h"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <optional>

#include "core/base/printable.h"
#include "core/base/text.h"

namespace mneme::cmd {

std::string color_mode = "auto";
std::string program = "mneme";
void (*log_sentence)(bool, std::string_view) = nullptr;

namespace {

std::string with_second_byte_escaped(std::string_view text, std::string_view word) {
  std::string out;
  for (size_t at = text.find(word); at != text.npos; at = text.find(word)) {
    out += fmt::format("{}\\x{:02x}", text.substr(0, at + 1), static_cast<uint8_t>(word[1]));
    text.remove_prefix(at + 2);
  }
  return out.append(text);
}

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

}  // namespace

std::string without_ci_commands(std::string line) {
  // GitHub Actions skips blanks before "::", also those of Unicode, so all bytes beyond ASCII count as blanks.
  const auto first = std::ranges::find_if(line, [](unsigned char c) { return c > ' ' && c < 0x80; });
  if (std::string_view(first, line.end()).starts_with("::")) line.replace(first, first + 1, "\\x3a");
  for (const std::string_view command : {"##[", "##vso[", "##teamcity["})
    if (line.contains(command)) line = with_second_byte_escaped(line, command);
  return line;
}

std::string safe_line(std::string_view text) { return without_ci_commands(printable(text)); }

int complain(int exit, std::string_view sentence) {
  if (log_sentence)
    log_sentence(true, sentence);
  else
    print_sentence(program.substr(program.rfind('/') + 1), sentence);
  return exit;
}

void warn(std::string_view sentence) {
  log_sentence ? log_sentence(false, sentence) : print_sentence("warning", sentence);
}

std::string nearest_of(std::string_view word, std::span<const std::string_view> known) {
  constexpr size_t kLongestWord = 256;
  return word.size() > kLongestWord ? "" : suggestion(word, known);
}

bool output_is_lost() {
  if (std::fflush(stdout) == 0 && !std::ferror(stdout)) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = POLLOUT, .revents = 0};
  return ::poll(&output, 1, 0) != 1 || (output.revents & POLLERR) == 0;  // POLLERR: the pipe has no reader
}

static bool stderr_can_rewrite_lines() {
  const char* terminal = std::getenv("TERM");
  return ::isatty(STDERR_FILENO) && !(terminal && std::string_view(terminal) == "dumb");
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

Colors colors_for(int fd) {
  const bool forced = color_mode == "always";
  const char* terminal = std::getenv("TERM");
  const bool dumb = terminal && std::string_view(terminal) == "dumb";
  if (!forced && (color_mode == "never" || std::getenv("NO_COLOR") || dumb || !::isatty(fd))) return {};
  return {"\033[31m", "\033[32m", "\033[33m", "\033[1m", "\033[0m"};
}

std::string grouped(uint64_t number) {
  std::string digits = std::to_string(number);
  for (auto at = static_cast<ptrdiff_t>(digits.size()) - 3; at > 0; at -= 3)
    digits.insert(static_cast<size_t>(at), 1, ',');
  return digits;
}

std::string wrapped(std::string_view text, size_t indent) {
  constexpr size_t kColumns = 100;
  std::string out;
  size_t room = kColumns;
  while (text.size() > room) {
    size_t end = text.rfind(' ', room);
    while (end != text.npos && end > 0 && without_blanks(text.substr(end)).starts_with("::"))  // see safe_line()
      end = text.rfind(' ', end - 1);
    if (end == text.npos || end <= text.find_first_not_of(' ')) break;  // the next word is longer than a line
    out += fmt::format("{}\n{:{}}", text.substr(0, end), "", indent);
    text.remove_prefix(end + 1);
    room = kColumns - indent;
  }
  out += text;
  return out;
}

bool names(std::string_view text, std::string_view word) {
  auto is_part = [&](size_t at) { return at < text.size() && std::isalnum(static_cast<unsigned char>(text[at])) != 0; };
  for (size_t at = text.find(word); at != text.npos; at = text.find(word, at + 1))
    if ((at == 0 || !is_part(at - 1)) && !is_part(at + word.size())) return true;
  return false;
}

std::string indented(std::string_view lines) {
  std::string out;
  for (int n = 0; !lines.empty() && n < 40; ++n) {
    const size_t end = std::min(lines.find('\n'), lines.size());
    out += wrapped(fmt::format("    {}", lines.substr(0, end)), 8) + "\n";
    lines.remove_prefix(std::min(end + 1, lines.size()));
  }
  return out;
}

}  // namespace mneme::cmd
