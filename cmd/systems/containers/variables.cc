#include "cmd/systems/containers/variables.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/input/values.h"
#include "core/base/text.h"
#include "core/base/utf8.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMaxValueBytes = 128 << 10;  // Linux's limit for one argument or variable.

std::string take_name(std::string_view& text) {
  const auto is_in_name = [](char c) { return c == '_' || is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z'); };
  std::string name(text.begin(),
                   text.empty() || is_digit(text[0]) ? text.begin() : std::ranges::find_if_not(text, is_in_name));
  text.remove_prefix(name.size());
  return name;
}

bool take_char(std::string_view& text, char c) {
  const bool is_there = text.starts_with(c);
  text.remove_prefix(is_there);
  return is_there;
}

Result<std::string> expanded(std::string_view text, const LookUpVariable& look_up, int depth);

// `text` follows an operator such as ":-". Like Compose, this overlooks the character behind a '{', and takes the last
// '}' if none matches.
size_t closing_brace_in(std::string_view text) {
  for (size_t at = 0, open = 1; at < text.size(); ++at) {
    if (text[at] == '}' && --open == 0) return at;
    if (text[at] != '{') continue;
    ++open;
    ++at;
  }
  return text.rfind('}');
}

// `text` follows "${".
Result<std::string> take_braces(std::string_view& text, const LookUpVariable& look_up, int depth) {
  constexpr int kMaxDepth = 16;
  const std::string name = take_name(text);
  const bool empty_is_unset = take_char(text, ':');
  const char operation = text.empty() ? '\0' : text[0];
  if (name.empty() || depth > kMaxDepth || !std::string_view(empty_is_unset ? "-+?" : "-+?}").contains(operation))
    return fail(ErrorCode::kInvalid, "${ must be followed by NAME} or NAME:-DEFAULT}; write $$ for a dollar sign");
  text.remove_prefix(1);
  const std::optional<std::string> value = look_up(name);
  if (operation == '}') return value.value_or("");
  const size_t end = closing_brace_in(text.substr(0, text.find('\n', text.find('}'))));
  if (end == text.npos) return fail(ErrorCode::kInvalid, fmt::format("${{{} lacks its }}", name));
  const std::string_view other = std::exchange(text, text.substr(end + 1)).substr(0, end);
  const bool is_set = value && !(empty_is_unset && value->empty());
  if (is_set != (operation == '+')) return value.value_or("");
  std::string filled = TRY(expanded(other, look_up, depth + 1));
  if (operation == '?') return fail(ErrorCode::kInvalid, fmt::format("the variable {} must be set: {}", name, filled));
  return filled;
}

Result<std::string> expanded(std::string_view text, const LookUpVariable& look_up, int depth) {
  std::string out;
  while (!text.empty()) {
    const char c = text[0];
    text.remove_prefix(1);
    const bool may_name = c == '$' && !take_char(text, '$');
    if (may_name && take_char(text, '{'))
      out += TRY(take_braces(text, look_up, depth));
    else if (const std::string name = may_name ? take_name(text) : ""; !name.empty())
      out += look_up(name).value_or("");
    else
      out += c;
    if (out.size() > kMaxValueBytes)
      return fail(ErrorCode::kInvalid, fmt::format("a value is longer than the limit of {} KiB", kMaxValueBytes >> 10));
  }
  return out;
}

// `text` follows a backslash in double quotes, and is not empty. The result still needs with_variables().
std::string take_escape(std::string_view& text) {
  constexpr std::string_view kLetters = "abfnrtv\\\"", kMeanings = "\a\b\f\n\r\t\v\\\"";
  const char letter = std::exchange(text, text.substr(1))[0];
  if (const size_t known = kLetters.find(letter); known != kLetters.npos) return {kMeanings[known]};
  if (letter == '$') return "$$";
  if (letter != '0') return {'\\', letter};
  const uint8_t code = text.size() < 3 ? 0 : whole_number<uint8_t>(text.substr(0, 3), 8).value_or(0);
  if (code == 0) return "\\";
  text.remove_prefix(3);
  if (code < 0x80) return {static_cast<char>(code)};
  return {static_cast<char>(0xc0 | code >> 6), static_cast<char>(code & 0xbf)};  // UTF-8
}

// `text` follows the '='. A value in quotes may have several lines.
Result<std::string> take_value(std::string_view& text, const LookUpVariable& look_up) {
  text.remove_prefix(std::min(text.find_first_not_of(" \t"), text.size()));
  const char quote = text.starts_with('"') ? '"' : '\'';
  if (!take_char(text, quote)) {
    const std::string_view line = take_line(text);
    return with_variables(without_blanks(line.substr(0, line.find(" #"))), look_up);
  }
  std::string value;
  while (!take_char(text, quote)) {
    const bool is_escape = take_char(text, '\\');
    if (text.empty()) return fail(ErrorCode::kInvalid, "a quote is not closed");
    if (is_escape && quote == '"') {
      value += take_escape(text);
      continue;
    }
    if (is_escape && text[0] != quote) value += '\\';
    value += std::exchange(text, text.substr(1))[0];
  }
  take_line(text);
  return quote == '"' ? with_variables(value, look_up) : value;
}

}  // namespace

Result<std::string> with_variables(std::string_view text, const LookUpVariable& look_up) {
  return expanded(text, look_up, 0);
}

Result<Variables> parse_variables(std::string_view where, std::string_view text, const LookUpVariable& look_up,
                                  const Variables& earlier) {
  constexpr size_t kMaxBytes = 16 << 20;  // Bounds all values together.
  Variables variables;
  const auto known = [&](const std::string& name) {
    const std::optional<std::string> outer = look_up(name);
    const Variables& own = variables.contains(name) ? variables : earlier;
    return outer || !own.contains(name) ? outer : own.at(name);
  };
  size_t bytes = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view before = text.substr(0, text.size() - rest.size()), line = rest.substr(0, rest.find('\n'));
    const auto wrong = [&](std::string_view what) {
      return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where, std::ranges::count(before, '\n') + 1, what));
    };
    const size_t sign = line.find_first_of("=:", line.find_first_not_of(": \t"));
    std::string_view name = without_blanks(line.substr(0, sign));
    if (name.starts_with("export ") || name.starts_with("export\t")) name = without_blanks(name.substr(7));
    const bool is_comment = without_blanks(line).empty() || name.starts_with('#');
    if (!is_comment && (name.empty() || name.find_first_of(" \t\"'") != name.npos)) return wrong("write NAME=value");
    if (is_comment || sign == line.npos) {
      if (const auto outer = is_comment ? std::nullopt : look_up(std::string(name)))
        variables[std::string(name)] = *outer;
      take_line(rest);
      continue;
    }
    rest.remove_prefix(sign + 1);
    const Result<std::string> value = take_value(rest, known);
    if (!value) return wrong(value.error().message);
    bytes += value->size();
    if (bytes > kMaxBytes) return wrong("the values are longer than the limit of 16 MiB");
    variables[std::string(name)] = *value;
  }
  return variables;
}

Variables parse_raw_variables(std::string_view text, const LookUpVariable& look_up) {
  Variables variables;
  while (!text.empty()) {
    std::string_view line = take_line(text);
    line.remove_suffix(line.ends_with('\r'));
    line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
    const std::string name(line.substr(0, line.find('=')));
    if (name.empty() || name.starts_with('#')) continue;
    if (const auto value = name == line ? look_up(name) : std::string(line.substr(name.size() + 1)))
      variables[name] = *value;
  }
  return variables;
}

Result<SplitCommand> split_command(std::string_view line) {
  std::vector<std::string> words;
  bool is_in_word = false;
  char quote = '\0';
  char end_of_substitution = '\0';  // The text of a command substitution stays in one word.
  for (size_t at = 0; at < line.size(); ++at) {
    const char c = line[at];
    const bool is_bare = !quote && !end_of_substitution;
    if (is_bare && std::string_view(";&|<>").contains(c)) {
      if (c == '>' && is_in_word && !words.back().empty() && is_digit(words.back()[0])) words.pop_back();
      return SplitCommand{std::move(words), std::string(line.substr(at))};
    }
    if (is_bare && std::string_view(" \t\r\n").contains(c)) {
      is_in_word = false;
      continue;
    }
    if (!is_in_word) words.emplace_back();
    is_in_word = true;
    if (c == '\\' && at + 1 < line.size() && quote != '\'') {
      const char next = line[++at];
      words.back() += next == 'n' ? '\n' : next == 't' ? '\t' : next;
    } else if (quote ? c == quote : end_of_substitution != ')' && (c == '"' || c == '\'')) {
      quote = quote ? '\0' : c;
    } else {
      if (is_bare && (c == '`' || (c == '(' && words.back().ends_with('$'))))
        end_of_substitution = c == '`' ? c : ')';
      else if (!quote && c == end_of_substitution)
        end_of_substitution = '\0';
      words.back() += c;
    }
  }
  if (quote) return fail(ErrorCode::kInvalid, "a quote in the command is not closed");
  return SplitCommand{std::move(words), ""};
}

}  // namespace mneme::cmd
