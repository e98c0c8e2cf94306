// An event is `PROCESS :TYPE :F VALUE [ERROR]`, separated by tabs or spaces. VALUE is EDN, and ERROR is any text. In
// history.txt the event is the whole line. In a log it follows a prefix, which depends on the version of Jepsen:
//
//   INFO  jepsen.util - 0 :invoke :read nil
//   INFO [2018-03-13 15:40:02,787] jepsen worker 0 - jepsen.util 0 :invoke :read nil
//   2021-02-26 23:39:01,526{GMT} INFO [jepsen worker 0] jepsen.util: 0 :invoke :read nil
//   INFO [jepsen worker 0] jepsen.print: 0 :invoke :read nil
//
// A line *looks like an event*, and must then be one, in each of these cases:
//  - The logger is jepsen.util or jepsen.print, and the message begins with a digit, has a TYPE as its second word, or
//    is a map with :process.
//  - The line begins with a number or :nemesis, and a keyword.
//  - After any prefix, a TYPE stands between a number and a keyword, or before :read, :write or :cas.
//
// A log may have any other lines, such as stack traces and results. history.txt may have other lines only before the
// first event and after an ERROR, because Jepsen prints an ERROR with its line breaks. Comments (events.h) are skipped.
#include "sim/check/event_lines.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/base/text.h"
#include "sim/check/file_text.h"

namespace mneme::check {
namespace {

bool is_column_gap(char c) { return c == ' ' || c == '\t'; }

std::string_view without_indent(std::string_view text) {
  while (!text.empty() && is_column_gap(text.front())) text.remove_prefix(1);
  return text;
}

std::string_view take_word(std::string_view& rest) {
  rest = without_indent(rest);
  const std::string_view word(rest.begin(), std::ranges::find_if(rest, is_column_gap));
  rest.remove_prefix(word.size());
  return word;
}

bool is_number_word(std::string_view word) { return !word.empty() && std::ranges::all_of(word, is_digit); }
bool is_type_word(std::string_view word) {
  return word == ":invoke" || word == ":ok" || word == ":fail" || word == ":info";
}
bool is_function_word(std::string_view word) { return word == ":read" || word == ":write" || word == ":cas"; }
bool is_event_logger(std::string_view word) {
  if (word.ends_with(':')) word.remove_suffix(1);
  return word == "jepsen.util" || word == "jepsen.print";
}

// Removes what terminals and web pages add to a log: colours, no-break spaces and byte order marks.
std::string without_decoration(std::string_view line) {
  std::string out;
  while (!line.empty()) {
    size_t bytes = 1;
    if (line.starts_with("\x1b[")) {
      bytes = std::min(line.size() - 1, line.find_first_not_of("0123456789;", 2)) + 1;
    } else if (line.starts_with("\xef\xbb\xbf")) {
      bytes = 3;
    } else if (line.starts_with("\xc2\xa0")) {
      bytes = 2;
      out += ' ';
    } else {
      out += line.front();
    }
    line.remove_prefix(bytes);
  }
  return out;
}

// The event in the message of jepsen.util or jepsen.print.
std::optional<std::string_view> event_in_message(std::string_view message) {
  message = without_indent(message);
  if (std::string_view rest = message; take_word(rest) == "-") message = without_indent(rest);
  std::string_view rest = message;
  const std::string_view first = take_word(rest);
  if (first.empty()) return std::nullopt;
  const bool is_map = first.starts_with('{') && message.substr(0, 256).contains(":process ");
  return is_digit(first.front()) || is_type_word(take_word(rest)) || is_map ? std::optional(message) : std::nullopt;
}

// The part of `line` from the process on, if the line looks like an event.
std::optional<std::string_view> find_event(std::string_view line) {
  std::string_view rest = line;
  std::string_view previous = line.substr(0, 0);
  std::string_view word = take_word(rest);
  const bool begins_with_number = is_number_word(word) && word.data() == line.data();
  if ((begins_with_number || line.starts_with(":nemesis")) && without_indent(rest).starts_with(':')) return line;
  while (!word.empty()) {
    if (is_event_logger(word)) {
      if (const auto event = event_in_message(rest)) return event;
    }
    const std::string_view next = take_word(rest);
    if (is_type_word(word) && (is_function_word(next) || (is_number_word(previous) && next.starts_with(':')))) {
      return line.substr(static_cast<size_t>(previous.data() - line.data()));
    }
    previous = word;
    word = next;
  }
  return std::nullopt;
}

}  // namespace

Result<void> EventLineReader::read(std::string_view line, size_t number) {
  if (line.size() > kMaxEntryBytes) return error_in_line(number, entry_too_large().error().message);
  if (line.contains('\x1b') || line.contains('\xa0') || line.contains('\xbf')) {
    cleaned_ = without_decoration(line);
    line = cleaned_;
  }
  const std::string_view text = without_indent(line);
  if (text.empty() || begins_with_comment(text)) return {};
  const std::optional<std::string_view> event = find_event(line);
  if (!event) return read_other(text, number);
  if (second_test_line_ != 0) {
    return error_in_line(second_test_line_, "a second test begins; check the history of each test on its own");
  }
  has_events_ = true;
  is_log_ |= without_indent(*event).size() < text.size();
  return read_event(*event, number);
}

Result<void> EventLineReader::read_event(std::string_view text, size_t number) {
  auto unreadable = [&](std::string_view why) {
    return error_in_line(number, fmt::format("cannot read the event {}: {}", in_quotes(text), why));
  };
  std::string_view rest = text;
  const EdnForm process{.text = take_word(rest)};
  const EdnForm type{.text = take_word(rest)};
  const EdnForm f{.text = take_word(rest)};
  if (f.text.empty() || process.text.starts_with('{')) return unreadable("expected PROCESS :TYPE :F VALUE");
  JepsenEvent event{.line = number, .is_line = true, .process = process, .type = type, .f = f};
  in_error_text_ = false;
  if (without_indent(rest).empty()) return sink_(event);

  EdnReader reader(rest);
  const Result<EdnForm> value = reader.read();
  if (bare_name(process) == "nemesis") {  // the nemesis may return objects that print in any way
    in_error_text_ = !value || !without_indent(reader.rest()).empty();
    return sink_(event);
  }
  if (!value) return unreadable(value.error().message);
  event.value = *value;
  const std::string_view error = without_indent(reader.rest());
  in_error_text_ = !error.empty() && !error.starts_with(';');
  if (in_error_text_) {
    // ":ok :read 4 5" is more likely a damaged value than a read with the error 5.
    const bool may_have_error =
        type.text != ":invoke" && (type.text != ":ok" || reader.rest().front() == '\t' || error.front() == ':');
    if (!may_have_error || !is_column_gap(reader.rest().front())) {
      return unreadable(fmt::format("{} follows the value", in_quotes(error)));
    }
    // Otherwise a lost line break would hide the second event in the error of the first.
    if (find_event(error)) return unreadable("the line has a second event");
  }
  return sink_(event);
}

Result<void> EventLineReader::read_other(std::string_view line, size_t number) {
  if (has_events_ && !is_log_ && !in_error_text_) {
    return error_in_line(number, fmt::format("{} is not an event: expected PROCESS :TYPE :F VALUE", in_quotes(line)));
  }
  if (has_events_ && second_test_line_ == 0 && line.contains("jepsen.core") &&
      (line.contains("Running test") || line.contains("Relative time begins now"))) {
    second_test_line_ = number;
  }
  if (first_invoke_line_ == 0 && line.contains(":invoke")) first_invoke_line_ = number;
  if (first_text_line_ == 0) first_text_line_ = number;
  if (first_map_line_ == 0 && (line.starts_with('{') || line.starts_with("[{"))) first_map_line_ = number;
  return {};
}

Result<void> EventLineReader::finish() const {
  if (has_events_ || (first_map_line_ == 0 && first_invoke_line_ == 0)) return {};
  if (first_map_line_ == 0) {
    return error_in_line(first_invoke_line_, "expected PROCESS :TYPE :F VALUE, separated by tabs or spaces");
  }
  return error_in_line(
      first_text_line_,
      fmt::format("is not EDN or JSON as line {} is, and no line is an event of a log", first_map_line_));
}

}  // namespace mneme::check
