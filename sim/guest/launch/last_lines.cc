#include "sim/guest/launch/last_lines.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "core/base/text.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kShownErrors = 3;
constexpr uint64_t kLongestStackTrace = 200;  // lines

bool looks_like_error(std::string_view line) {
  constexpr std::string_view kWords[] = {"error: ", "error ", "exception: ", "failure ",
                                         "panic",   "fatal",  "assertion",   "corrupt"};
  std::string lower = std::string(line) + " ";
  std::ranges::transform(lower, lower.begin(), [](char c) { return to_lower(c); });
  return std::ranges::any_of(kWords, [&](std::string_view word) { return lower.contains(word); });
}

}  // namespace

void LastLines::add(WorldTime now, std::string_view line) {
  constexpr size_t kMaxLineBytes = 300;
  line = line.substr(0, kMaxLineBytes);
  if (line.empty()) return;
  lines_.push_back({++count_, fmt::format("{:>10}  {}\n", format_seconds(now), line)});
  if (looks_like_error(line)) errors_.push_back(lines_.back());
  if (lines_.size() > kMaxLines) lines_.pop_front();
  if (errors_.size() > kShownErrors) errors_.pop_front();
}

std::string LastLines::text(const std::string& machine, size_t max_lines) const {
  if (lines_.empty()) return machine + " has printed nothing\n";
  std::map<uint64_t, std::string_view> shown;  // Keyed by Line::number.
  for (const Line& line : errors_)
    if (line.number + kLongestStackTrace > count_) shown[line.number] = line.text;
  for (auto line = lines_.rbegin(); line != lines_.rend() && shown.size() < max_lines; ++line)
    shown[line->number] = line->text;
  std::string text = fmt::format("the last lines of {}{}:\n", machine,
                                 shown.begin()->first + shown.size() <= count_ ? ", after earlier errors" : "");
  for (const auto& [number, line] : shown) text += line;
  return text;
}

}  // namespace mneme::sim::guest
