#include "sim/guest/machine/console.h"

#include <fmt/format.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstring>

namespace mneme::sim::guest {

namespace {

// Removes the escape sequences for colours and the like; other controls become blanks.
void make_plain(std::string& line) {
  std::string plain;
  for (size_t i = 0; i < line.size(); ++i) {
    if (line[i] == '\033' && line[i + 1] == '[')
      i = std::min(line.find_first_not_of("0123456789;?", i + 2), line.size());
    else
      plain += static_cast<unsigned char>(line[i]) < ' ' ? ' ' : line[i];
  }
  line = std::move(plain);
}

}  // namespace

void Console::print(bool is_error, std::string_view bytes) {
  constexpr size_t kMaxLineBytes = 1 << 20;
  std::string& line = unfinished_[is_error];
  for (const char c : bytes) {
    if (c != '\n') line += c;
    if (c != '\n' && line.size() < kMaxLineBytes) continue;
    if (!is_error && on_line_) on_line_(line);
    make_plain(line);
    if (!line.empty()) last_line_ = line.substr(0, 200);
    line.insert(0, prefix_);
    env_.trace.line(env::Level::kInfo, "output", line);
    if (hooks_.on_output) hooks_.on_output(line);
    line.clear();
  }
}

Exit Console::end(int status, std::string_view remark) {
  for (const bool is_error : {false, true})
    if (!unfinished_[is_error].empty()) print(is_error, "\n");
  const std::string output = last_line_.empty() ? "" : ": " + last_line_;
  if (WIFSIGNALED(status))
    return {128 + WTERMSIG(status), fmt::format("ended by signal {}{}", name_of_signal(WTERMSIG(status)), output)};
  return {WEXITSTATUS(status), fmt::format("ended with exit code {}{}{}", WEXITSTATUS(status), remark, output)};
}

std::string name_of_signal(int signal) { return fmt::format("SIG{}", ::sigabbrev_np(signal) ?: "RT"); }

}  // namespace mneme::sim::guest
