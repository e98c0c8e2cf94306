#include "cmd/systems/containers/variables.h"

#include <fmt/format.h>

#include <algorithm>

#include "cmd/input/values.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

constexpr size_t kMostValueBytes = 128 << 10;  // Linux passes no longer argument or variable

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

Result<std::string> take_expanded(std::string_view& text, const LookUpVariable& look_up, int depth, bool is_used);

// `text` follows "${".
Result<std::string> take_braces(std::string_view& text, const LookUpVariable& look_up, int depth, bool is_used) {
  constexpr int kMostDepth = 16;
  const std::string name = take_name(text);
  const bool empty_is_unset = take_char(text, ':');
  const char operation = text.empty() ? '\0' : text[0];
  if (name.empty() || depth > kMostDepth || !std::string_view(empty_is_unset ? "-+?" : "-+?}").contains(operation))
    return fail(ErrorCode::kInvalid, "${ must be followed by NAME} or NAME:-DEFAULT}; write $$ for a dollar sign");
  text.remove_prefix(1);
  const std::optional<std::string> value = look_up(name);
  if (operation == '}') return value.value_or("");
  const bool is_set = value && !(empty_is_unset && value->empty()), takes_other = is_set == (operation == '+');
  std::string other = TRY(take_expanded(text, look_up, depth + 1, is_used && takes_other));
  if (!take_char(text, '}')) return fail(ErrorCode::kInvalid, fmt::format("${{{} lacks its }}", name));
  if (operation == '?' && !is_set && is_used)
    return fail(ErrorCode::kInvalid, fmt::format("the variable {} must be set: {}", name, other));
  return takes_other ? other : value.value_or("");
}

// Within braces, ends before '}'.
Result<std::string> take_expanded(std::string_view& text, const LookUpVariable& look_up, int depth, bool is_used) {
  std::string out;
  while (!text.empty() && (depth == 0 || text[0] != '}')) {
    const char c = text[0];
    text.remove_prefix(1);
    const bool may_name = c == '$' && !take_char(text, '$');
    if (may_name && take_char(text, '{'))
      out += TRY(take_braces(text, look_up, depth, is_used));
    else if (const std::string name = may_name ? take_name(text) : ""; !name.empty())
      out += look_up(name).value_or("");
    else
      out += c;
    if (out.size() > kMostValueBytes)
      return fail(ErrorCode::kInvalid,
                  fmt::format("a value is longer than the limit of {} KiB", kMostValueBytes >> 10));
  }
  return out;
}

std::string_view take_line(std::string_view& text) {
  const std::string_view line = text.substr(0, text.find('\n'));
  text.remove_prefix(std::min(line.size() + 1, text.size()));
  return line;
}

// `text` follows the '='. A value in quotes may have several lines.
Result<std::string> take_value(std::string_view& text, const LookUpVariable& look_up) {
  const size_t begin = std::min(text.find_first_not_of(" \t"), text.size());
  const char quote = begin < text.size() ? text[begin] : '\0';
  if (quote != '"' && quote != '\'') {
    const std::string_view line = take_line(text);
    return with_variables(without_blanks(line.substr(0, std::min(line.find(" #"), line.find("\t#")))), look_up);
  }
  std::string value;
  for (text.remove_prefix(begin + 1); !take_char(text, quote); text.remove_prefix(1)) {
    const bool is_escape = text.size() > 1 && text[0] == '\\' &&
                           (text[1] == quote || (quote == '"' && std::string_view("\\nt$").contains(text[1])));
    text.remove_prefix(is_escape);
    if (text.empty()) return fail(ErrorCode::kInvalid, "a quote is not closed");
    if (is_escape && text[0] == '$') value += '$';
    value += is_escape && text[0] == 'n' ? '\n' : is_escape && text[0] == 't' ? '\t' : text[0];
  }
  take_line(text);
  return quote == '"' ? with_variables(value, look_up) : value;
}

}  // namespace

Result<std::string> with_variables(std::string_view text, const LookUpVariable& look_up) {
  return take_expanded(text, look_up, 0, true);
}

Result<Variables> parse_variables(std::string_view where, std::string_view text, const LookUpVariable& look_up) {
  constexpr size_t kMostBytes = 16 << 20;  // of all values
  Variables variables;
  const auto known = [&](const std::string& name) {
    const std::optional<std::string> outer = look_up(name);
    return outer || !variables.contains(name) ? outer : variables.at(name);
  };
  size_t bytes = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view before = text.substr(0, text.size() - rest.size()), line = rest.substr(0, rest.find('\n'));
    const auto wrong = [&](std::string_view what) {
      return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where, std::ranges::count(before, '\n') + 1, what));
    };
    std::string_view name = without_blanks(line.substr(0, line.find('=')));
    if (name.starts_with("export ")) name = without_blanks(name.substr(7));
    const bool is_comment = without_blanks(line).empty() || name.starts_with('#');
    if (!is_comment && (name.empty() || name.find_first_of(" \t\"'") != name.npos)) return wrong("write NAME=value");
    if (is_comment || !line.contains('=')) {
      if (const auto outer = is_comment ? std::nullopt : look_up(std::string(name)))
        variables[std::string(name)] = *outer;
      take_line(rest);
      continue;
    }
    rest.remove_prefix(line.find('=') + 1);
    const Result<std::string> value = take_value(rest, known);
    if (!value) return wrong(value.error().message);
    bytes += value->size();
    if (bytes > kMostBytes) return wrong("the values are longer than the limit of 16 MiB");
    variables[std::string(name)] = *value;
  }
  return variables;
}

Result<std::vector<std::string>> split_command(std::string_view line) {
  std::vector<std::string> words;
  bool is_in_word = false;
  char quote = '\0';
  for (size_t i = 0; i < line.size(); ++i) {
    const char c = line[i];
    const bool is_escape =
        c == '\\' && i + 1 < line.size() && quote != '\'' && (!quote || line[i + 1] == '"' || line[i + 1] == '\\');
    if (!quote && (c == ' ' || c == '\t' || c == '\n' || (is_escape && line[i + 1] == '\n'))) {
      is_in_word = false;
      continue;
    }
    if (!std::exchange(is_in_word, true)) words.emplace_back();
    if (is_escape)
      words.back() += line[++i];
    else if (quote ? c == quote : c == '"' || c == '\'')
      quote = quote ? '\0' : c;
    else
      words.back() += c;
  }
  if (quote) return fail(ErrorCode::kInvalid, "a quote in the command is not closed");
  return words;
}

}  // namespace mneme::cmd
