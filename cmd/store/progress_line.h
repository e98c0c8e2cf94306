// A progress line on stderr that is replaced in place. Prints nothing if stderr is not a terminal.
#pragma once

#include <fmt/format.h>
#include <unistd.h>

#include <string>

namespace mneme::cmd {

class ProgressLine {
 public:
  void show(std::string_view line) {
    if (!::isatty(STDERR_FILENO) || line == shown_) return;
    shown_ = line;
    fmt::print(stderr, "\r\033[K{}", line.substr(0, 99));
  }
  // Removes the line, so that other output begins at the margin.
  void clear() {
    if (!shown_.empty()) fmt::print(stderr, "\r\033[K");
    shown_.clear();
  }
  ~ProgressLine() { clear(); }

 private:
  std::string shown_;
};

}  // namespace mneme::cmd
