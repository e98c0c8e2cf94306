// Prints reports that contain users' text, such as keys, summaries, file names and guests' log lines, so that neither a
// terminal nor a CI system takes that text for a command.
//
//   print_plain(stdout, "{}FAIL{} {}\n", colors.red, colors.reset, printable(property));
//
// printable() keeps one field on its line. print_plain() looks at whole lines, because indenting and wrapping can move
// any word to the beginning of a line, where GitHub Actions obeys "::error::" even after blanks.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <string_view>
#include <utility>

#include "cmd/common/colors.h"
#include "cmd/common/safe_line.h"
#include "core/base/printable.h"
#include "sim/run/run.h"

namespace mneme::cmd {

// Applies safe_line() to each line. Line breaks, tabs and the sequences of `colors` stay.
inline std::string plain_lines(std::string_view text, const Colors& colors = {}) {
  std::string lines;
  std::string line;
  while (!text.empty()) {
    const size_t length = std::min(text.find_first_of("\n\t\033"), text.size());
    line += printable(text.substr(0, length));
    text.remove_prefix(length);
    if (text.empty()) break;
    std::string_view kept = text.front() == '\t' ? "\t" : "";
    for (const std::string_view color : {colors.red, colors.green, colors.yellow, colors.bold, colors.reset})
      if (!color.empty() && text.starts_with(color)) kept = color;
    if (text.front() == '\n')
      lines += without_ci_commands(std::exchange(line, {})) + "\n";
    else
      line += kept.empty() ? printable(text.substr(0, 1)) : std::string(kept);
    text.remove_prefix(std::max<size_t>(kept.size(), 1));
  }
  return lines + without_ci_commands(std::move(line));
}

// Prints text that begins at the beginning of a line. Does not throw if the file cannot be written; see
// output_is_lost().
template <class... Args>
void print_plain(std::FILE* file, fmt::format_string<Args...> format, Args&&... args) {
  const std::string text = fmt::format(format, std::forward<Args>(args)...);
  std::fputs(plain_lines(text, text.contains('\033') ? colors_for(::fileno(file)) : Colors{}).c_str(), file);
}

// Returns the result with printable() applied to its texts. Only `details` can still have several lines.
inline sim::RunResult for_display(sim::RunResult result) {
  for (std::string* text : {&result.property, &result.summary, &result.cause, &result.part}) *text = printable(*text);
  result.details = plain_lines(result.details);
  for (sim::Evidence& one : result.evidence)
    for (std::string* text : {&one.key, &one.text, &one.reply, &one.possible, &one.note}) *text = printable(*text);
  return result;
}

}  // namespace mneme::cmd
