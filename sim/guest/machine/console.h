// Cuts what one command and its children print into lines, and passes these to the trace.
#pragma once

#include "core/env/env.h"
#include "sim/guest/command.h"

namespace mneme::sim::guest {

class Console {
 public:
  using OnLine = std::function<void(std::string_view)>;

  // `name` is the prefix of each line. `on_line` receives the lines of standard output unchanged. Both may be empty.
  Console(Env& env, const Hooks& hooks, const std::string& name, OnLine on_line)
      : env_(env), hooks_(hooks), prefix_(name.empty() ? "" : name + ": "), on_line_(std::move(on_line)) {}

  void print(bool is_error, std::string_view bytes);
  // Ends the lines that lack their line break, and describes this status of waitpid() with the last line.
  Exit end(int status, std::string_view remark = "");

 private:
  Env& env_;
  const Hooks& hooks_;
  const std::string prefix_;
  const OnLine on_line_;
  std::string unfinished_[2];  // the last line of standard output and of standard error, until its end is printed
  std::string last_line_;
};

std::string name_of_signal(int signal);

}  // namespace mneme::sim::guest
