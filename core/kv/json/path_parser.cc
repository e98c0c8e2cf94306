#include <fmt/format.h>

#include "core/base/text.h"
#include "core/kv/json/path.h"
#include "core/kv/json/pattern.h"
#include "core/store/limits.h"

namespace mneme::kv::json {

namespace {

using Operation = Expression::Operation;

constexpr size_t kMaxNesting = 16;  // Levels of filters, parentheses and functions. Bounds the stack.

bool is_letter(char c) { return to_lower(c) >= 'a' && to_lower(c) <= 'z'; }

bool is_in_name(char c) {
  return is_letter(c) || is_digit(c) || static_cast<uint8_t>(c) >= 0x80 || std::string_view("-_`~+#%$^/:").contains(c);
}

Expression applied(Operation operation, Expression first, std::optional<Expression> second = std::nullopt) {
  Expression result{operation};
  result.operands.push_back(std::move(first));
  if (second) result.operands.push_back(std::move(*second));
  return result;
}

// Recursive descent, with one method for each rule of the grammar.
class PathParser {
 public:
  PathParser(std::string_view text, const Rules& rules) : text_(text), rest_(text), rules_(rules) {}

  Result<Path> path() {
    Path path{.is_old =
                  text_ != "$" && !text_.starts_with("$.") && !text_.starts_with("$[") && !has_blank_behind_root()};
    path.rules = &rules_;
    TRY(check_beginning());
    if (!path.is_old || text_ == ".")
      rest_.remove_prefix(1);
    else if (!text_.starts_with('.') && !text_.starts_with('['))
      path.segments.push_back(TRY(shorthand()));
    TRY(segments(path.segments));
    skip_blanks();
    if (!rest_.empty()) return expected("'.' or '['");
    path.needs_newest_rules = needs_newest_rules_;
    return path;
  }

 private:
  bool has_blank_behind_root() const {
    return text_.size() > 1 && text_[0] == '$' && without_blanks(text_.substr(1, 1)).empty();
  }
  // Redis takes `$ .a` for a member named $, and `-$.a` for a negation.
  Result<void> check_beginning() const {
    if (!rules_.redis_8_paths) return {};
    if (has_blank_behind_root()) return unsupported("a blank behind the first '$'");
    const std::string_view operand = text_.substr(std::min<size_t>(text_.size(), 1), 2);
    const bool has_sign = text_.starts_with('-') || text_.starts_with('+');
    if (has_sign && (operand == "$" || operand == "$." || operand == "$[")) return unsupported("arithmetic");
    return {};
  }
  static std::unexpected<Error> unsupported(std::string_view what) {
    return fail(ErrorCode::kUnsupported, fmt::format("ERR a JSONPath with {} is not supported", what));
  }
  // Names the feature of Redis 8 at which the parser has stopped. Returns an empty string if it recognises none.
  std::string missing_feature() const {
    const std::string_view rest = without_blanks(rest_);
    const std::string_view word(rest.begin(), std::ranges::find_if_not(rest, is_letter));
    for (const std::string_view known : {"in", "nin", "subsetof", "anyof", "noneof", "size", "sizeof", "empty"})
      if (word == known) return fmt::format("the operator '{}'", word);
    const std::string_view before = without_blanks(text_.substr(0, text_.size() - rest_.size()));
    if (rest.empty() || before.empty()) return "";
    const bool follows_operator = std::string_view("=<>?(&|!").contains(before.back());
    if (follows_operator && (rest[0] == '[' || rest[0] == '{')) return "an array or object as a literal";
    if (follows_operator && (rest.starts_with("-@") || rest.starts_with("+@"))) return "arithmetic";
    if (rest[0] == '(' && is_letter(before.back())) return "this function or method";
    const bool follows_operand = is_in_name(before.back()) || std::string_view("@])").contains(before.back());
    return follows_operand && std::string_view("+-*/%").contains(rest[0]) ? "arithmetic" : "";
  }
  std::unexpected<Error> expected(std::string_view what) const {
    std::string message =
        fmt::format("ERR invalid JSONPath at position {}: expected {}", text_.size() - rest_.size() + 1, what);
    if (const std::string feature = rules_.redis_8_paths ? missing_feature() : ""; !feature.empty())
      message += fmt::format("; {} is not supported", feature);
    return fail(ErrorCode::kInvalid, std::move(message));
  }
  void skip_blanks() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size())); }
  bool take(std::string_view token) {
    skip_blanks();
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  Result<void> demand(std::string_view token) {
    if (take(token)) return {};
    return expected(fmt::format("'{}'", token));
  }
  std::string_view take_while(const auto& is_wanted) {
    const std::string_view taken(rest_.begin(), std::ranges::find_if_not(rest_, is_wanted));
    rest_.remove_prefix(taken.size());
    return taken;
  }
  bool is_at_quote() const { return rest_.starts_with('"') || rest_.starts_with('\''); }

  Result<void> segments(std::vector<Segment>& all) {
    for (;;) {
      const bool descends = take("..");
      if (descends || take("."))
        all.push_back(TRY(rest_.starts_with('[') ? bracket() : shorthand()));
      else if (rest_.starts_with('['))
        all.push_back(TRY(bracket()));
      else
        return {};
      all.back().descends = descends;
      drop_unreachable(all);
    }
  }

  // Each segment leads at least one level down, so segments beyond the maximum depth of a document meet no value.
  // Commands ask only for the last of them, and whether all are singular. So keep just two of them.
  static void drop_unreachable(std::vector<Segment>& all) {
    constexpr size_t kReachable = limits::kMaxDocumentDepth + 1;
    if (all.size() <= kReachable + 2) return;
    all.erase(all.begin() + kReachable + (all[kReachable].is_singular() ? 0 : 1));
  }

  Result<Segment> shorthand() {
    Segment segment;
    Selector& selector = segment.selectors.emplace_back();
    if (rest_.starts_with('*')) {
      rest_.remove_prefix(1);
      return segment;
    }
    const std::string_view name = take_while(is_in_name);
    if (name.empty()) return expected("a name or '*'");
    // In Redis, this operator lists the names of an object.
    if (rules_.redis_8_paths && name.contains('~')) return unsupported("a '~' outside of quotes");
    selector.sort = Selector::Sort::kName;
    selector.name = quoted(name);
    // A name may become that of a member, so it must be UTF-8.
    const bool is_ascii = std::ranges::all_of(name, [](char c) { return static_cast<uint8_t>(c) < 0x80; });
    if (!is_ascii && !parse(selector.name)) return expected("a name in UTF-8");
    return segment;
  }

  Result<Segment> bracket() {
    TRY(demand("["));
    Segment segment;
    do segment.selectors.push_back(TRY(selector()));
    while (take(","));
    TRY(demand("]"));
    return segment;
  }

  Result<Selector> selector() {
    using enum Selector::Sort;
    if (take("*")) return Selector{kWildcard};
    if (is_at_quote()) return Selector{kName, TRY(string())};
    if (take("?")) {
      Selector filter{kFilter};
      filter.filter.push_back(TRY(chain(Operation::kOr)));
      return filter;
    }
    Selector numbers{.sort = kIndex, .start = TRY(integer())};
    if (!take(":")) {
      if (!numbers.start) return expected("a name in quotes, an index, a slice, '*' or '?'");
      return numbers;
    }
    numbers.sort = kSlice;
    numbers.end = TRY(integer());
    if (take(":")) numbers.step = TRY(integer()).value_or(1);
    return numbers;
  }

  Result<std::optional<int64_t>> integer() {
    constexpr int64_t kMax = (int64_t{1} << 53) - 1;
    skip_blanks();
    const std::string_view digits = take_while([](char c) { return is_digit(c) || c == '-'; });
    if (digits.empty()) return std::nullopt;
    const std::optional<int64_t> number = parse_integer(digits);
    if (!number || *number > kMax || *number < -kMax) return expected("an integer below 2^53, without leading zeros");
    return number;
  }

  // Returns compact text.
  Result<std::string> string() {
    const char quote = rest_[0];
    std::string source = "\"";
    size_t at = 1;
    for (; at < rest_.size() && rest_[at] != quote; ++at) {
      const std::string_view pair = rest_.substr(at, 2);
      if (quote == '\'' && pair == "\\\"") return expected("\" without a backslash");
      if (pair[0] == '\\') ++at;
      source += quote == '\'' && pair == "\\'" ? "'"
                : pair[0] == '\\'              ? pair
                : pair[0] == '"'               ? "\\\""
                                               : pair.substr(0, 1);
    }
    Result<Parsed> parsed = parse(source += '"');
    if (at >= rest_.size() || !parsed) return expected("a string with its closing quote, and with the escapes of JSON");
    rest_.remove_prefix(at + 1);
    parsed->text.shrink_to_fit();  // escapes have made the source longer
    return std::move(parsed->text);
  }

  Result<void> enter() {
    if (++nesting_ <= kMaxNesting) return {};
    return expected(fmt::format("at most {} levels of filters and parentheses", kMaxNesting));
  }

  // Operands with || or && between them.
  Result<Expression> chain(Operation operation) {
    const bool is_or = operation == Operation::kOr;
    if (is_or) TRY(enter());
    Expression all{operation};
    do all.operands.push_back(TRY(is_or ? chain(Operation::kAnd) : condition()));
    while (take(is_or ? "||" : "&&"));
    if (is_or) --nesting_;
    return all.operands.size() == 1 ? std::move(all.operands[0]) : std::move(all);
  }

  Result<Expression> condition() {
    const bool is_negated = take("!");
    Expression result;
    if (take("(")) {
      result = TRY(chain(Operation::kOr));
      TRY(demand(")"));
    } else {
      result = TRY(term());
      if (!is_negated && !result.is_logical()) result = TRY(comparison(std::move(result)));
      TRY(check_test(result.operation == Operation::kNot ? result.operands[0] : result));
      if (!result.is_logical() && result.operation != Operation::kQuery) return expected("a comparison");
    }
    return is_negated ? applied(Operation::kNot, std::move(result)) : std::move(result);
  }

  Result<void> check_test(const Expression& test) {
    // With this many steps, RE2 needs at most seconds for a string of some megabytes.
    constexpr uint32_t kQuickSteps = 256;
    const auto may_select_several = [](const Expression& term) {
      return !std::ranges::all_of(term.segments, &Segment::is_singular);
    };
    if (test.compares_all_values()) needs_newest_rules_ |= std::ranges::any_of(test.operands, may_select_several);
    if (!rules_.portable_patterns || !test.is_logical() || test.operation < Operation::kFind) return {};
    const Text literal = test.operands[1].literal;
    needs_newest_rules_ |= test.operands[1].operation == Operation::kQuery;
    if (form_of(literal) != Form::kString) return {};
    const Result<Pattern> pattern = parse_pattern(unquoted(literal));
    if (!pattern && pattern.error().code != ErrorCode::kInvalid) return std::unexpected(pattern.error());
    // Only some versions of RE2 know this form of a named group.
    needs_newest_rules_ |= !pattern || pattern->root.steps > kQuickSteps || literal.contains("(?<");
    return {};
  }

  // Returns `left` if no operator follows.
  Result<Expression> comparison(Expression left) {
    using enum Operation;
    if (take("==")) return applied(kEqual, std::move(left), TRY(value()));
    if (take("!=")) return applied(kNot, applied(kEqual, std::move(left), TRY(value())));
    if (take("=~")) return applied(kFind, std::move(left), TRY(value()));
    if (take("<=")) return applied(kLessOrEqual, std::move(left), TRY(value()));
    if (take(">=")) return applied(kLessOrEqual, TRY(value()), std::move(left));
    if (take("<")) return applied(kLess, std::move(left), TRY(value()));
    if (take(">")) return applied(kLess, TRY(value()), std::move(left));
    return left;
  }

  Result<Expression> value() {
    Expression result = TRY(term());
    if (result.is_logical()) return expected("a value");
    return result;
  }

  Result<Expression> term() {
    Expression result{Operation::kLiteral};
    result.is_relative = take("@");
    if (result.is_relative || take("$")) {
      result.operation = Operation::kQuery;
      // Inside a relative query, Redis takes $ for the value that the outer filter tests.
      if (rules_.redis_8_paths && !result.is_relative && relative_queries_ > 0)
        return unsupported("a '$' inside of a query that begins with '@'");
      relative_queries_ += result.is_relative ? 1 : 0;
      TRY(segments(result.segments));
      relative_queries_ -= result.is_relative ? 1 : 0;
    } else if (is_at_quote()) {
      result.literal = TRY(string());
    } else {
      const std::string_view before = rest_;
      const std::string_view word =
          take_while([](char c) { return is_letter(c) || is_digit(c) || c == '-' || c == '+' || c == '.'; });
      if (rest_.starts_with('(')) return call(word);
      if (!parse(word)) {
        rest_ = before;
        return expected("'@', '$', a literal or a function");
      }
      result.literal = word;
    }
    return result;
  }

  Result<Expression> call(std::string_view name) {
    using enum Operation;
    constexpr std::pair<std::string_view, Operation> kFunctions[] = {
        {"length", kLength}, {"count", kCount}, {"value", kValue}, {"match", kMatch}, {"search", kSearch}};
    const auto* function = std::ranges::find(kFunctions, name, [](const auto& row) { return row.first; });
    if (function == std::end(kFunctions))
      return expected("one of the functions length, count, value, match and search");
    TRY(enter());
    TRY(demand("("));
    Expression result = applied(function->second, TRY(value()));
    if (result.is_logical()) {
      TRY(demand(","));
      result.operands.push_back(TRY(value()));
    } else if (result.operation != kLength && result.operands[0].operation != kQuery) {
      return expected("a query");
    }
    TRY(demand(")"));
    --nesting_;
    return result;
  }

  const std::string_view text_;
  std::string_view rest_;
  const Rules& rules_;
  size_t nesting_ = 0;
  size_t relative_queries_ = 0;  // The number of relative queries that enclose the current position.
  bool needs_newest_rules_ = false;
};

// Each container may have room for twice its items, and a block of the heap has a header.
constexpr size_t kBytesOfSyntaxNode = 320;
static_assert(2 * std::max({sizeof(Segment), sizeof(Selector), sizeof(Expression)}) + 32 <= kBytesOfSyntaxNode);

size_t bytes_of(std::span<const Segment> segments);

size_t bytes_of(const Expression& expression) {
  size_t bytes = kBytesOfSyntaxNode + 2 * expression.literal.size() + bytes_of(expression.segments);
  for (const Expression& operand : expression.operands) bytes += bytes_of(operand);
  return bytes;
}

size_t bytes_of(std::span<const Segment> segments) {
  size_t bytes = 0;
  for (const Segment& segment : segments) {
    if (segment.selectors.size() > 1) bytes += kBytesOfSyntaxNode;  // A single selector is stored inline.
    for (const Selector& selector : segment.selectors) {
      bytes += kBytesOfSyntaxNode + 4 * selector.name.size();
      for (const Expression& filter : selector.filter) bytes += bytes_of(filter);
    }
  }
  return bytes;
}

}  // namespace

size_t Path::bytes() const { return kBytesOfSyntaxNode + bytes_of(segments); }

Result<Path> parse_path(std::string_view text, const Rules& rules) {
  if (text.size() <= limits::kMaxPathBytes) return PathParser(text, rules).path();
  return fail(ErrorCode::kTooLarge, fmt::format("ERR a path has at most {} bytes", limits::kMaxPathBytes));
}

}  // namespace mneme::kv::json
