// Parses the text of a query.
#include "core/kv/commands/indexes/word_reader.h"
#include "core/search/query/query.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;
using Sort = Condition::Sort;
// Nothing: it had only stop words, so it drops out of the condition around it.
using Clause = std::optional<Condition>;
// The attributes that a clause is about: one of any type, or several of the type TEXT.
using Scope = std::vector<size_t>;

constexpr size_t kBytesOfCondition = 256;
constexpr size_t kMostTreeBytes = 32 * limits::kMiB;

Clause joined(Sort sort, std::vector<Condition> operands) {
  if (operands.size() > 1) return Condition{sort, std::move(operands)};
  return operands.empty() ? std::nullopt : Clause(std::move(operands[0]));
}

Condition negated(Condition condition) {
  Condition result{Sort::kNot};
  result.operands.push_back(std::move(condition));
  return result;
}

// Recursive descent, with one method for each rule of the grammar.
class QueryParser {
 public:
  QueryParser(std::string_view text, const QuerySyntax& syntax, const kv::indexes::Schema& schema,
              const Language& language)
      : text_(text), rest_(text), syntax_(syntax), schema_(schema), language_(language) {}

  Result<void> parse(Query& query) {
    Scope texts;
    for (size_t at = 0; const Attribute& attribute : schema_.attributes) {
      is_in_fields_.push_back(!syntax_.text_attributes ||
                              std::ranges::contains(*syntax_.text_attributes, attribute.name));
      if (attribute.type == Attribute::Type::kText && is_in_fields_.back()) texts.push_back(at);
      ++at;
    }
    query.condition = TRY(alternatives(texts)).value_or(Condition{Sort::kOr});
    if (take("=>")) query.nearest = TRY(nearest());
    skip_blanks();
    return rest_.empty() ? Result<void>() : expected("the end");
  }

 private:
  std::unexpected<Error> error(std::string_view why) const {
    return kv::rejected(fmt::format("ERR Syntax error at offset {}: {}", text_.size() - rest_.size(), why));
  }
  std::unexpected<Error> expected(std::string_view what) const { return error(fmt::format("expected {}", what)); }
  std::unexpected<Error> unsupported(std::string_view what) const {
    return error(fmt::format("{} not supported", what));
  }

  // A short text can stand for a large tree: a word is about all fields of its scope, and a parameter may be repeated.
  Result<void> grow(size_t bytes) {
    tree_bytes_ += bytes;
    if (tree_bytes_ <= kMostTreeBytes) return {};
    return kv::rejected("ERR the query has too many conditions, or repeats long parameters too often");
  }
  void skip_blanks() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size())); }
  // Punctuation without a meaning separates words, as in the indexed text.
  void skip_separators() {
    const std::string_view meaningful = syntax_.dialect == 1 ? "()[]{}|-@\"*$%~=\\" : "()[]{}|-@\"*$%~=\\'";
    while (!rest_.empty() && separates_words(rest_[0]) && !meaningful.contains(rest_[0])) rest_.remove_prefix(1);
  }
  bool take_here(std::string_view token) {
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  bool take(std::string_view token) {
    skip_blanks();
    return take_here(token);
  }
  Result<void> demand(std::string_view token) {
    if (take(token)) return {};
    return expected(fmt::format("'{}'", token));
  }
  // Up to the first character for which `ends` is true, unless a backslash precedes that.
  std::string take_until(const auto& ends) {
    std::string text;
    for (; !rest_.empty() && (rest_[0] == '\\' || !ends(rest_[0])); rest_.remove_prefix(1)) {
      if (rest_[0] == '\\' && rest_.size() > 1) rest_.remove_prefix(1);
      text += rest_[0];
    }
    return text;
  }
  std::string take_name() {
    return take_until([](char c) { return separates_words(c) && c != '.'; });
  }
  Result<std::string_view> parameter() {
    if (syntax_.dialect == 1) return error("parameters need DIALECT 2");
    const std::string name = take_until(separates_words);
    const auto found = syntax_.parameters.find(name);
    if (found == syntax_.parameters.end()) return kv::rejected("ERR No such parameter " + kv::quoted_word(name));
    TRY(grow(found->second.size()));
    return found->second;
  }
  // A number or a name, as it stands or from a parameter.
  Result<std::string> token() {
    if (take("$")) return std::string(TRY(parameter()));
    return take_until([](char c) { return std::string_view(" \t\r\n,])|").contains(c); });
  }
  bool is_at_end_of_sequence() {
    skip_separators();
    return rest_.empty() || rest_[0] == ')' || rest_[0] == '|' || rest_.starts_with("=>");
  }
  bool is_at_word() {
    skip_separators();
    return !rest_.empty() && (!separates_words(rest_[0]) || rest_[0] == '\\' || rest_[0] == '"');
  }

  // a | b
  Result<Clause> alternatives(const Scope& scope) {
    std::vector<Condition> operands;
    size_t sequences = 0;
    size_t clauses = 0;
    do {
      ++sequences;
      std::vector<Condition> sequence;
      if (is_at_end_of_sequence()) return expected("a word, '@', '(', '-' or '*'");
      for (; !is_at_end_of_sequence(); ++clauses)
        if (Clause next = TRY(clause(scope, /*takes_later_words=*/false))) sequence.push_back(std::move(*next));
      if (Clause all = joined(Sort::kAnd, std::move(sequence))) operands.push_back(std::move(*all));
    } while (take("|"));
    // RediSearch's first dialect has a precedence of its own there.
    if (syntax_.dialect == 1 && sequences > 1 && clauses > sequences)
      return error("beside '|', a list of conditions needs parentheses or DIALECT 2");
    return joined(Sort::kOr, std::move(operands));
  }

  Result<Clause> clause(const Scope& scope, bool takes_later_words) {
    constexpr size_t kMostNesting = 48;  // bounds the stack
    if (++nesting_ > kMostNesting) return error(fmt::format("a query has at most {} levels", kMostNesting));
    TRY(grow(kBytesOfCondition));
    Clause result = TRY(nested_clause(scope, takes_later_words && syntax_.dialect == 1));
    --nesting_;
    return result;
  }

  // In the first dialect, '-' and "@name:" hold for all words that follow.
  Result<Clause> nested_clause(const Scope& scope, bool takes_later_words) {
    skip_separators();
    const bool is_negative_number = rest_.size() > 1 && rest_[0] == '-' && is_digit(rest_[1]);
    if (!is_negative_number && take_here("-")) return TRY(clause(scope, true)).transform(negated);
    if (take_here("@")) return field();
    if (take_here("(")) {
      Clause inner = TRY(alternatives(scope));
      TRY(demand(")"));
      return inner;
    }
    if (take_here("{")) return tags(scope);
    if (take_here("[")) return range(scope);
    if (rest_.starts_with('%')) return unsupported("fuzzy matching is");
    if (rest_.starts_with('~')) return unsupported("optional terms are");
    if (take_here("*")) {
      if (!rest_.empty() && !separates_words(rest_[0])) return unsupported("matching of suffixes and infixes is");
      return Condition{Sort::kAll};
    }
    return takes_later_words ? run_of_words(scope) : words(scope);
  }

  // Words with spaces or with '|' between them.
  Result<Clause> run_of_words(const Scope& scope) {
    std::vector<Condition> operands;
    for (std::optional<Sort> sort;;) {
      if (Clause next = TRY(words(scope))) operands.push_back(std::move(*next));
      const std::string_view before = rest_;
      const Sort link = take("|") ? Sort::kOr : Sort::kAnd;
      if (!is_at_word()) {
        rest_ = before;
        return joined(sort.value_or(link), std::move(operands));
      }
      if (std::exchange(sort, link).value_or(link) != link)
        return error("beside '|', a list of words needs parentheses or DIALECT 2");
    }
  }

  // Behind '@'.
  Result<Clause> field() {
    Scope scope;
    do {
      const std::string name = take_name();
      const std::optional<size_t> attribute = schema_.find(name);
      if (!attribute) return error("Unknown field " + kv::quoted_word(name));
      if (!schema_.attributes[*attribute].is_searchable) return error(kv::quoted_word(name) + " has NOINDEX");
      scope.push_back(*attribute);
    } while (take_here("|"));
    return take(":") ? clause(scope, true) : comparison(scope);
  }

  bool has_type(const Scope& scope, Attribute::Type type) const {
    return std::ranges::all_of(scope, [&](size_t at) { return schema_.attributes[at].type == type; });
  }
  Result<void> demand_type(const Scope& scope, Attribute::Type type) const {
    if (has_type(scope, type) && (type == Attribute::Type::kText || scope.size() == 1)) return {};
    return expected(fmt::format("a {} field before this", Attribute::kTypeNames[std::to_underlying(type)]));
  }

  // @name >= 5
  Result<Clause> comparison(const Scope& scope) {
    for (const std::string_view sign : {"==", "!=", "<=", ">=", "<", ">"}) {
      if (!take(sign)) continue;
      TRY(demand_type(scope, Attribute::Type::kNumeric));
      const std::string bound = (sign.size() == 1 ? "(" : "") + TRY(token());
      Condition range{.sort = Sort::kRange, .attributes = scope};
      range.range = TRY(parse_range(sign[0] == '<' ? "-inf" : bound, sign[0] == '>' ? "+inf" : bound));
      return sign == "!=" ? negated(std::move(range)) : std::move(range);
    }
    return expected("':' or a comparison");
  }

  Result<std::string> bound() {
    const std::string exclusion = take("(") ? "(" : "";
    std::string text = exclusion + TRY(token());
    take(",");
    return text;
  }

  // Behind '['.
  Result<Clause> range(const Scope& scope) {
    if (has_type(scope, Attribute::Type::kVector)) return unsupported("VECTOR_RANGE is");
    TRY(demand_type(scope, Attribute::Type::kNumeric));
    const std::string least = TRY(bound());
    const bool is_single = take("]");
    const std::string most = is_single ? least : TRY(bound());
    if (!is_single) TRY(demand("]"));
    return Condition{.sort = Sort::kRange, .attributes = scope, .range = TRY(parse_range(least, most))};
  }

  // Behind '{'.
  Result<Clause> tags(const Scope& scope) {
    TRY(demand_type(scope, Attribute::Type::kTag));
    std::vector<Condition> operands;
    do {
      TRY(grow(kBytesOfCondition));
      TermPattern pattern;
      if (syntax_.dialect > 1 && take("$")) {
        pattern.text = TRY(parameter());
      } else if (syntax_.dialect > 1 && take("\"")) {
        pattern.text = take_until([](char c) { return c == '"'; });
        TRY(demand("\""));
      } else {
        pattern.text = take_until([](char c) { return c == '|' || c == '}' || c == '*'; });
      }
      pattern.is_prefix = take("*");
      pattern.text = std::string(without_blanks(pattern.text));
      if (pattern.text.empty()) return pattern.is_prefix ? unsupported("matching of suffixes is") : expected("a tag");
      if (!schema_.attributes[scope[0]].is_case_sensitive) pattern.text = in_lower_case(pattern.text);
      operands.push_back({.sort = Sort::kTerm, .attributes = scope, .patterns = {std::move(pattern)}});
    } while (take("|"));
    TRY(demand("}"));
    return joined(Sort::kOr, std::move(operands));
  }

  // One word, or a phrase in quotes.
  Result<Clause> words(const Scope& scope) {
    TRY(demand_type(scope, Attribute::Type::kText));
    TRY(grow(kBytesOfCondition + sizeof(size_t) * scope.size()));
    Condition term{Sort::kTerm};
    std::ranges::copy_if(scope, std::back_inserter(term.attributes), [this](size_t at) { return is_in_fields_[at]; });
    const auto is_left_out = [&](std::string_view word) {
      return !syntax_.keeps_stop_words && language_.is_stop_word(word);
    };
    if (rest_.starts_with('"') || rest_.starts_with('\'')) {
      for_each_word(TRY(quoted_text()), [&](std::string word) {
        if (!is_left_out(word)) term.patterns.push_back({std::move(word)});
        return grow(kBytesOfCondition).has_value();
      });
      TRY(grow(0));
      if (term.patterns.size() > 1) term.sort = Sort::kPhrase;
      return term.patterns.empty() ? std::nullopt : Clause(std::move(term));
    }
    const bool is_parameter = take_here("$");
    take_here("-");  // of a number, which the indexed text has lost, too
    TermPattern pattern{in_lower_case(is_parameter ? TRY(parameter()) : take_until(separates_words))};
    if (pattern.text.empty() && !is_parameter) return expected("a word");
    if (pattern.text == "w" && rest_.starts_with('\'') && syntax_.dialect > 1) return unsupported("wildcards are");
    if (pattern.text == "ismissing" && rest_.starts_with('(')) return unsupported("ismissing() is");
    pattern.is_prefix = take_here("*");
    if (!pattern.is_prefix && is_left_out(pattern.text)) return std::nullopt;
    if (!pattern.is_prefix && !syntax_.is_verbatim) pattern.stem = language_.stem_of(pattern.text);
    term.patterns.push_back(std::move(pattern));
    return term;
  }

  // With its backslashes.
  Result<std::string_view> quoted_text() {
    const std::string_view whole = rest_;
    rest_.remove_prefix(1);
    take_until([&](char c) { return c == whole[0]; });
    const std::string_view inner(whole.begin() + 1, rest_.begin());
    TRY(demand(whole.substr(0, 1)));
    return inner;
  }

  // Behind "=>": [KNN count @name $vector [EF_RUNTIME n] [AS name]]
  Result<Nearest> nearest() {
    if (take("{")) return unsupported("attributes in braces are");
    TRY(demand("["));
    if (!equals_ignoring_case(TRY(token()), "knn")) return expected("KNN");
    const std::string count = TRY(token());
    TRY(demand("@"));
    const std::string name = take_name();
    const std::optional<size_t> attribute = schema_.find(name);
    if (!attribute) return error("Unknown field " + kv::quoted_word(name));
    TRY(demand_type({*attribute}, Attribute::Type::kVector));
    const kv::indexes::VectorOptions& options = schema_.attributes[*attribute].vector;
    TRY(demand("$"));
    Nearest result{.count = TRY(number_in(count, "the count of KNN")),
                   .attribute = *attribute,
                   .vector = Metric(options).vector_of(TRY(parameter())),
                   .breadth = options.search_breadth,
                   .name = fmt::format("__{}_score", name)};
    if (result.vector.empty())
      return kv::rejected(fmt::format("ERR the query vector must have {} bytes: {} finite numbers of the type FLOAT{}",
                                      options.bytes(), options.dimensions, options.has_doubles ? 64 : 32));
    while (!take("]")) {
      const std::string option = TRY(token());
      if (equals_ignoring_case(option, "as"))
        result.name = TRY(token());
      else if (equals_ignoring_case(option, "ef_runtime"))
        result.breadth = TRY(number_in(TRY(token()), "EF_RUNTIME"));
      else
        return option.empty() ? expected("']'") : kv::indexes::unsupported_option(option);
    }
    if (take("=>")) return unsupported("attributes in braces are");
    return result;
  }

  static Result<size_t> number_in(std::string_view word, std::string_view what) {
    return kv::indexes::WordReader({&word, 1}).integer(what, 0, limits::kMaxSearchResults);
  }

  const std::string_view text_;
  std::string_view rest_;
  const QuerySyntax& syntax_;
  const kv::indexes::Schema& schema_;
  const Language& language_;
  std::vector<bool> is_in_fields_;  // by attribute: INFIELDS has it, or is not given
  size_t nesting_ = 0;
  size_t tree_bytes_ = 0;
};

}  // namespace

Result<void> parse_query_text(std::string_view text, const QuerySyntax& syntax, const kv::indexes::Schema& schema,
                              const Language& language, Query& query) {
  if (text.size() > limits::kMaxQueryBytes)
    return kv::rejected(fmt::format("ERR a query has at most {} bytes", limits::kMaxQueryBytes));
  return QueryParser(text, syntax, schema, language).parse(query);
}

}  // namespace mneme::search
