#include "cmd/common.h"

#include <fmt/format.h>
#include <poll.h>
#include <toml++/toml.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <optional>
#include <ranges>

#include "core/base/text.h"

namespace mneme::cmd {

std::string color_mode = "auto";
std::string program = "mneme";

int complain(int exit, std::string_view sentence) {
  // fputs() ignores a closed stderr; fmt::print() would throw.
  std::fputs(fmt::format("{}: {}\n", program.substr(program.rfind('/') + 1), sentence).c_str(), stderr);
  return exit;
}

bool output_is_lost() {
  if (std::fflush(stdout) == 0 && !std::ferror(stdout)) return false;
  pollfd output{.fd = STDOUT_FILENO, .events = POLLOUT, .revents = 0};
  return ::poll(&output, 1, 0) != 1 || (output.revents & POLLERR) == 0;  // POLLERR: the pipe has no reader
}

namespace {

Result<uint64_t> whole_number(std::string_view text, std::string_view what) {
  uint64_t n = 0;
  auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), n);
  if (text.empty() || error != std::errc() || end != text.data() + text.size())
    return fail(ErrorCode::kInvalid, fmt::format("'{}' is not {}", text, what));
  return n;
}

}  // namespace

Result<SeedRange> parse_seeds(std::string_view text) {
  const size_t dots = text.find("..");
  if (dots == std::string_view::npos) {
    uint64_t seed = TRY(whole_number(text, "a seed; write a number, or a range such as 1..200"));
    return SeedRange{seed, seed};
  }
  SeedRange range;
  range.first = TRY(whole_number(text.substr(0, dots), "a seed; write a range such as 1..200"));
  range.last = TRY(whole_number(text.substr(dots + 2), "a seed; write a range such as 1..200"));
  if (range.last < range.first)
    return fail(ErrorCode::kInvalid, fmt::format("the seed range {} is empty; write the smaller seed first", text));
  return range;
}

Result<int64_t> parse_duration(std::string_view text) {
  constexpr std::pair<std::string_view, int64_t> kUnits[] = {{"us", 1'000},           {"ms", 1'000'000},
                                                             {"s", 1'000'000'000},    {"m", 60'000'000'000},
                                                             {"min", 60'000'000'000}, {"h", 3'600'000'000'000}};
  constexpr int64_t kLongestNs = INT64_MAX / 2;  // leaves room to add the time of a clock
  for (auto& [unit, ns] : kUnits) {
    if (!text.ends_with(unit)) continue;
    std::string_view digits = text.substr(0, text.size() - unit.size());
    if (digits.ends_with(' ')) digits.remove_suffix(1);
    const size_t point = digits.find('.');
    const auto number = whole_number(digits.substr(0, point), "a duration");
    if (!number || *number > static_cast<uint64_t>(kLongestNs / ns)) continue;
    if (point == digits.npos) return static_cast<int64_t>(*number) * ns;
    const std::string_view decimals = digits.substr(point + 1);
    const auto part = whole_number(decimals, "a duration");
    if (!part || decimals.size() > 6) continue;
    int64_t part_ns = static_cast<int64_t>(*part) * ns;
    for (size_t i = 0; i < decimals.size(); ++i) part_ns /= 10;
    return static_cast<int64_t>(*number) * ns + part_ns;
  }
  return fail(ErrorCode::kInvalid,
              fmt::format("'{}' is not a duration; write a number and ms, s, m or h, such as 60s", text));
}

namespace {

// The name of an option in a file: "jobs" for -j,--jobs, and "scenario" for the argument SCENARIO.
std::string key_of(const CLI::Option& option) {
  std::string name = option.get_name(false, false);
  name = name.substr(name.find_first_not_of('-'));
  std::ranges::transform(name, name.begin(), to_lower);
  return name;
}

std::optional<std::string> text_of(const toml::node& value) {
  if (auto text = value.value_exact<std::string>()) return text;
  if (auto number = value.value_exact<int64_t>()) return std::to_string(*number);
  if (auto truth = value.value_exact<bool>()) return *truth ? "true" : "false";
  return std::nullopt;
}

// Reads the options that neither the command line nor the environment has set. CLI11 can read files, too, but only for
// the main command, and it ignores unknown keys.
void read_config(CLI::App& app, const std::string& path) {
  auto refuse = [&](const toml::source_region& region, std::string_view what) {
    throw CLI::ValidationError("--config", fmt::format("{}:{}: {}", path, region.begin.line, what));
  };
  std::map<std::string, CLI::Option*, std::less<>> options;
  for (CLI::App* at = &app; at; at = at->get_parent())
    for (CLI::Option* option : at->get_options())
      if (!option->get_envname().empty()) options.emplace(key_of(*option), option);
  options.erase("config");
  toml::table table;
  try {
    table = toml::parse_file(path);
  } catch (const toml::parse_error& error) {
    refuse(error.source(), error.description());
  }
  for (auto& [key, value] : table) {
    const auto found = options.find(key.str());
    if (found == options.end()) {
      const auto keys = std::views::keys(options);
      refuse(key.source(), fmt::format("unknown key '{}'{}", key.str(),
                                       suggestion(key.str(), std::vector<std::string_view>(keys.begin(), keys.end()))));
    }
    CLI::Option* option = found->second;
    if (option->count() > 0) continue;
    auto add = [&](const toml::node& one) {
      const auto text = text_of(one);
      if (!text) refuse(value.source(), fmt::format("'{}' must be text, a whole number, true or false", key.str()));
      option->add_result(*text);
    };
    if (const toml::array* list = value.as_array(); list && option->get_expected_max() > 1)
      for (const toml::node& one : *list) add(one);
    else
      add(value);
    option->run_callback();
  }
}

}  // namespace

void add_config(CLI::App& app, const std::string& prefix, Configurable which) {
  app.add_option_function<std::string>(
         "--config", [&app](const std::string& path) { read_config(app, path); },
         "TOML file with options: the keys are the names here without --")
      ->check(CLI::ExistingFile);
  for (CLI::Option* option : app.get_options()) {
    if (option == app.get_help_ptr() || !option->get_envname().empty()) continue;
    if (which == Configurable::kFlagsOnly && option->get_positional()) continue;
    std::string name = key_of(*option);
    for (char& c : name) c = c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c == '-' ? '_' : c;
    option->envname(prefix + name);
  }
}

CLI::Validator one_of(std::vector<std::string_view> values) {
  const std::string all = fmt::format("{}", fmt::join(values, ", "));
  return CLI::Validator(
      [=](const std::string& text) {
        if (std::ranges::find(values, text) != values.end()) return std::string();
        return fmt::format("'{}' is not one of {}{}", text, all, suggestion(text, values));
      },
      fmt::format("{{{}}}", fmt::join(values, ",")));
}

CLI::Validator as_milliseconds() {
  return CLI::Validator(
      [](std::string& text) {
        if (text.empty() || is_digit(text.back())) return std::string();
        const auto duration = parse_duration(text);
        if (!duration) return duration.error().message;
        text = std::to_string(*duration / 1'000'000);
        return std::string();
      },
      "");
}

void show_progress(std::string_view text) {
  using Clock = std::chrono::steady_clock;
  static std::optional<Clock::time_point> shown;  // when the line was last written; none: there is no line
  const char* terminal = std::getenv("TERM");
  if (!::isatty(STDERR_FILENO) || (terminal && std::string_view(terminal) == "dumb")) return;
  if (text.empty() ? !shown : shown && Clock::now() - *shown < std::chrono::milliseconds(200)) return;
  std::fputs(fmt::format("\r\033[K{}", text).c_str(), stderr);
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
    const size_t end = text.rfind(' ', room);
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
