#include "sim/store/grammar/grammar.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <map>
#include <ranges>

#include "core/base/check.h"
#include "sim/store/grammar/words.h"

namespace mneme::sim::grammar {

namespace {

using Form = Part::Form;
using Definitions = std::map<std::string, Part, std::less<>>;

class LineParser {
 public:
  LineParser(std::string_view line, const Definitions& definitions) : rest_(line), definitions_(definitions) {}

  // Parses up to the end of the line, or its first refusal.
  Result<Part> syntax() {
    Part all = TRY(sequence());
    if (!rest_.empty() && !rest_.starts_with('!')) return error("the end");
    return all;
  }
  std::string_view rest() const { return rest_; }

 private:
  std::unexpected<Error> error(std::string_view expected) const {
    return fail(ErrorCode::kInvalid, fmt::format("expected {} at \"{}\"", expected, rest_));
  }
  bool take(std::string_view token) {
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  std::string_view take_name() {
    const size_t end = std::min({rest_.find_first_of(" |)]}>"), rest_.find(".."), rest_.size()});
    const std::string_view name = rest_.substr(0, end);
    rest_.remove_prefix(end);
    return name;
  }

  Result<Part> sequence() {
    Part all;
    for (;;) {
      while (take(" ")) {
      }
      if (rest_.empty() || std::string_view("|)]}!").contains(rest_[0])) break;
      const std::string_view before = rest_;
      Part part = TRY(item());
      const std::string written(before.substr(0, before.size() - rest_.size()));
      if (part.form != Form::kLiteral) part.text = written;
      if (take("...")) {
        part = {.form = Form::kRepeated, .text = written, .parts = {std::move(part)}};
      } else if (take("..=")) {
        part = {.form = Form::kRepeatedAlike, .text = written, .parts = {std::move(part)}};
      }
      all.parts.push_back(std::move(part));
    }
    if (!all.parts.empty() && all.parts.back().form >= Form::kRepetitionCount) return error("a part to count");
    return all;
  }

  Result<Part> choice(std::string_view closing) {
    Part all{.form = Form::kChoice};
    do {
      all.parts.push_back(TRY(sequence()));
    } while (take("|"));
    if (!take(closing)) return error(closing);
    if (closing == "]") all.parts.emplace_back();
    return all;
  }

  Result<Part> item() {
    if (take("(")) return choice(")");
    if (take("[")) return choice("]");
    if (take("##")) return Part{.form = Form::kWordCount};
    if (take("#")) return Part{.form = Form::kRepetitionCount};
    if (take("{")) {
      Part joined = TRY(sequence());
      if (!take("}")) return error("}");
      joined.form = Form::kJoined;
      return joined;
    }
    if (take("'")) {
      const size_t end = rest_.find('\'');
      if (end == std::string_view::npos) return error("a closing quote");
      Part literal{.form = Form::kLiteral, .text = std::string(rest_.substr(0, end))};
      rest_.remove_prefix(end + 1);
      return literal;
    }
    if (take("$")) {
      const auto found = definitions_.find(take_name());
      if (found == definitions_.end()) return error("a defined name");
      return found->second;
    }
    const bool is_in_brackets = take("<");
    const std::string_view name = take_name();
    if (name.empty() || (is_in_brackets && !take(">"))) return error("a word");
    if (!is_in_brackets && !name.starts_with('@')) return Part{.form = Form::kLiteral, .text = std::string(name)};
    const WordKind* kind = find_kind(name);
    if (kind == nullptr) return error("a kind of words.cc");
    return Part{.form = Form::kWord, .kind = kind};
  }

  std::string_view rest_;
  const Definitions& definitions_;
};

std::vector<std::string> logical_lines(std::string_view text) {
  std::vector<std::string> lines;
  for (const auto range : std::views::split(text, '\n')) {
    const std::string_view line(range);
    if (line.starts_with(' ') && !lines.empty())
      lines.back() += line;
    else if (!line.empty())
      lines.emplace_back(line);
  }
  return lines;
}

void number_parts(Part& part, size_t& next_id) {
  part.id = next_id++;
  for (Part& inner : part.parts) number_parts(inner, next_id);
}

// CLIENT/ID describes the row "client|id", and is sent as two words.
Result<Description> describe(std::string_view line, const Definitions& definitions) {
  const std::string_view name = line.substr(0, line.find(' '));
  std::string spaced(line);
  Description description;
  for (size_t at = 0; at < name.size(); ++at) {
    description.name += name[at] == '/' ? '|' : static_cast<char>(std::tolower(name[at]));
    if (name[at] == '/') spaced[at] = ' ';
  }
  LineParser parser(spaced, definitions);
  description.syntax = TRY(parser.syntax());
  size_t next_id = 0;
  number_parts(description.syntax, next_id);
  for (const auto range : std::views::split(parser.rest(), '!')) {
    std::string_view refusal(range);
    while (refusal.starts_with(' ')) refusal.remove_prefix(1);
    while (refusal.ends_with(' ')) refusal.remove_suffix(1);
    if (!refusal.empty()) description.refusals.emplace_back(refusal);
  }
  return description;
}

Result<void> parse_line(std::string_view line, Definitions& definitions, std::vector<Description>& all) {
  if (line.starts_with('$')) {
    const size_t equals = line.find(" = ");
    if (equals == std::string_view::npos) return fail(ErrorCode::kInvalid, "expected =");
    Part defined = TRY(LineParser(line.substr(equals + 3), definitions).syntax());
    definitions[std::string(line.substr(1, equals - 1))] = std::move(defined);
    return {};
  }
  const size_t end_of_names = std::min(line.find(' '), line.size());
  for (const auto name : std::views::split(line.substr(0, end_of_names), ','))
    all.push_back(TRY(describe(std::string(std::string_view(name)).append(line.substr(end_of_names)), definitions)));
  return {};
}

class Expansion {
 public:
  Expansion(Chooser& chooser, size_t max_bytes) : chooser_(chooser), max_bytes_(max_bytes) {}

  void add(const Part& part) {
    switch (part.form) {
      case Form::kLiteral: return append(part.text);
      case Form::kWord:
        if (part.kind->is_key()) command.keys.push_back(command.words.size());
        return append(chooser_.word(part, nth_));
      case Form::kSequence: return add_sequence(part);
      case Form::kJoined:
        append("");
        ++joining_;
        add_sequence(part);
        --joining_;
        return;
      case Form::kChoice: return add(part.parts.at(chooser_.alternative(part)));
      case Form::kRepeated: return repeat(part, chooser_.repetitions(part));
      case Form::kRepeatedAlike: return repeat(part, last_repetitions_);
      case Form::kRepetitionCount:
      case Form::kWordCount: CHECK(joining_ == 0); return append("");
    }
  }
  bool is_too_long() const { return bytes_ > max_bytes_; }

  DrawnCommand command;

 private:
  void append(std::string_view text) {
    constexpr size_t kBytesAroundWord = 8;
    if (joining_ == 0) {
      command.words.emplace_back();
      bytes_ += kBytesAroundWord;
    }
    command.words.back() += text;
    bytes_ += text.size();
  }

  void add_sequence(const Part& sequence) {
    Form previous = Form::kLiteral;
    for (const Part& part : sequence.parts) {
      const size_t begin = command.words.size();
      if (previous == Form::kRepetitionCount) last_repetitions_ = 0;  // the counted part may be left out
      add(part);
      if (previous == Form::kRepetitionCount) command.words[begin - 1] = std::to_string(last_repetitions_);
      if (previous == Form::kWordCount) command.words[begin - 1] = std::to_string(command.words.size() - begin);
      previous = part.form;
    }
  }

  void repeat(const Part& part, size_t times) {
    const size_t outer = nth_;
    for (size_t nth = 0; nth < times && !is_too_long(); ++nth) {
      if (nth > 0) nth_ = nth;
      add(part.parts[0]);
    }
    nth_ = outer;
    last_repetitions_ = times;
  }

  Chooser& chooser_;
  const size_t max_bytes_;
  size_t bytes_ = 0;
  size_t joining_ = 0;  // the depth of parts that make one word
  size_t last_repetitions_ = 0;
  size_t nth_ = 0;  // for Chooser::word()
};

}  // namespace

bool Description::allows_error(std::string_view error) const {
  return std::ranges::any_of(refusals, [&](const std::string& refusal) { return error.contains(refusal); });
}

std::optional<DrawnCommand> expand(const Description& description, Chooser& chooser, size_t max_bytes) {
  Expansion expansion(chooser, max_bytes);
  expansion.add(description.syntax);
  if (expansion.is_too_long()) return std::nullopt;
  return std::move(expansion.command);
}

Result<std::vector<Description>> parse_descriptions(std::string_view text) {
  Definitions definitions;
  std::vector<Description> all;
  for (const std::string& line : logical_lines(text))
    if (const Result<void> parsed = parse_line(line, definitions, all); !parsed)
      return fail(ErrorCode::kInvalid, fmt::format("{}: {}", line, parsed.error().message));
  return all;
}

}  // namespace mneme::sim::grammar
