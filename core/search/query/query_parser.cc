// Parses the text of a query, with the precedence of RediSearch. The two dialects differ in how far an operand reaches:
//
//   query                  dialect 1                dialect 2
//   a b | c d              (a b) | (c d)            (a b) | (c d)
//   a b* | c               a (b* | c)               (a b*) | c
//   @t:a b "c"             @t:(a b) "c"             (@t:a) b "c"
//   @t:a | b               @t:(a | b)               (@t:a) | b
//   @t:a b*                (@t:a) b*                @t:(a b*)
//   -a @n:[1 2] -b         -(a @n:[1 2]) -b         (-a) @n:[1 2] -b
//   a | b | c @n:[1 2]     (a | b | c) @n:[1 2]     (a | b | c) @n:[1 2]
//   a | b @n:[1 2]         (a | b) @n:[1 2]         a | (b @n:[1 2])
//
// QueryParser::continues() has these rules. Some queries are accepted that Redis refuses, such as `a b=>[KNN ...]`.
#include <algorithm>

#include "core/kv/commands/indexes/word_reader.h"
#include "core/search/query/query.h"
#include "core/search/query/query_lexer.h"

namespace mneme::search {

namespace {

using kv::indexes::Attribute;
using Kind = TermPattern::Kind;
using Sort = Condition::Sort;
using Type = QueryToken::Type;
// Empty if the clause had only stop words; it then drops out of the condition around it.
using Clause = std::optional<Condition>;

constexpr size_t kBytesOfCondition = 256;  // Also charged for a pattern.
constexpr size_t kMaxTreeBytes = 32 * limits::kMiB;
constexpr size_t kMaxNesting = 48;  // bounds the stack

// The TEXT attributes in which words are searched.
struct Scope {
  std::vector<size_t> attributes;  // ascending
  bool is_named = false;           // True if '@' names the attributes, and not only INFIELDS.
};

// What a clause is the operand of.
enum class Within : uint8_t {
  kParentheses,  // Also for the whole query.
  kNegation,
  kField,
  kIntersection,
  kUnion,
  kUnionOfWords,  // dialect 2: the third or a later operand, if the earlier ones name no field
};

// The operands of a kAnd or a kOr, while they are read.
struct Operands {
  Sort sort = Sort::kAnd;
  std::vector<Condition> all;

  void add(Clause clause) {
    if (clause) all.push_back(std::move(*clause));
  }
  Clause finish() { return all.empty() ? Clause() : joined(sort, std::exchange(all, {})); }
  // What was read so far becomes the first operand of `next`.
  void continue_as(Sort next) {
    if (next == sort) return;
    add(finish());
    sort = next;
  }
};

// Drops each backslash before punctuation or a space. In a word of a text, Redis also drops an escaped backslash there.
std::string unescaped(std::string_view text, bool is_word = false) {
  std::string plain;
  for (size_t at = 0; at < text.size(); ++at) {
    const bool escapes =
        text[at] == '\\' && at + 1 < text.size() && (is_punctuation(text[at + 1]) || is_space(text[at + 1]));
    if (!escapes)
      plain += text[at];
    else if (!is_word)
      plain += text[++at];
  }
  return plain;
}

std::string word_of(std::string_view text) { return in_lower_case(unescaped(before_null(text), /*is_word=*/true)); }

// Precedence climbing. Each method begins at `next_`.
class QueryParser {
 public:
  QueryParser(std::string_view text, const QuerySyntax& syntax, const kv::indexes::Schema& schema,
              const Language& language)
      : lexer_(text, syntax.dialect), syntax_(syntax), schema_(schema), language_(language) {}

  Result<void> parse(Query& query) {
    Clause whole = next_.type == Type::kEnd ? Clause() : TRY(clause(whole_scope(), Within::kParentheses));
    if (take("=>")) {
      query.nearest = TRY(nearest());
      // Without a filter, or with only stop words, all keys are candidates and have the score 0.
      if (!whole || whole->sort == Sort::kAll) whole = Condition{.weight = 0};
    }
    if (next_.type != Type::kEnd) return expected("the end");
    query.condition = std::move(whole).value_or(Condition{Sort::kOr});
    query.bytes += tree_bytes_;
    return {};
  }

 private:
  Scope whole_scope() const {
    std::vector<std::string_view> names(std::from_range, syntax_.text_attributes);
    std::ranges::sort(names);
    Scope scope;
    for (size_t at = 0; const Attribute& attribute : schema_.attributes) {
      if (attribute.type == Attribute::Type::kText &&
          (names.empty() || std::ranges::binary_search(names, std::string_view(attribute.name))))
        scope.attributes.push_back(at);
      ++at;
    }
    return scope;
  }

  std::unexpected<Error> error(std::string_view why) const {
    return kv::rejected(fmt::format("ERR Syntax error at offset {}: {}", next_.offset, why));
  }
  std::unexpected<Error> unsupported(std::string_view what) const {
    return error(fmt::format("{} not supported", what));
  }
  std::unexpected<Error> expected(std::string_view what) const {
    if (next_.type == Type::kUnsupported) return unsupported(next_.text);
    if (next_.is("=>") && QueryLexer(lexer_).next().is("{")) return unsupported("attributes in braces are");
    return error(fmt::format("expected {}", what));
  }

  // A short text can stand for a large tree: a word lists all fields of its scope, and a parameter may be repeated.
  Result<void> grow(size_t bytes) {
    tree_bytes_ += bytes;
    if (tree_bytes_ <= kMaxTreeBytes) return {};
    return kv::rejected("ERR the query has too many conditions, or repeats long parameters too often");
  }

  bool is_first_dialect() const { return syntax_.dialect == 1; }
  QueryToken take() { return std::exchange(next_, lexer_.next()); }
  bool take(std::string_view sign) {
    if (!next_.is(sign)) return false;
    take();
    return true;
  }
  Result<void> demand(std::string_view sign) {
    if (take(sign)) return {};
    return expected(fmt::format("'{}'", sign));
  }
  bool is_at_term() const {
    return next_.type == Type::kWord || next_.type == Type::kNumber || next_.type == Type::kQuoted ||
           next_.type == Type::kParameter;
  }
  bool is_at(Type type) const { return next_.type == type && !next_.is_prefix; }
  bool is_at_stop_word() const {
    return is_at(Type::kWord) && !syntax_.keeps_stop_words && language_.is_stop_word(in_lower_case(next_.text));
  }
  // The text of a term as it stands, or the value of a parameter.
  Result<std::string_view> take_text(std::string_view what) {
    if (!is_at_term()) return expected(what);
    if (next_.type != Type::kParameter) return take().text;
    if (is_first_dialect()) return error("parameters need DIALECT 2");
    const auto found = syntax_.parameters.find(next_.text);
    if (found == syntax_.parameters.end()) return kv::rejected("ERR No such parameter " + kv::quoted_word(next_.text));
    TRY(grow(found->second.size()));
    take();
    return found->second;
  }

  // True if the next token belongs to the clause that is being read, and not to one around it.
  bool continues(Within within) const {
    if (next_.is("|")) return is_first_dialect() ? within != Within::kUnion : within == Within::kParentheses;
    const bool ends_negation = next_.is("-") || next_.is("\"");
    if (!ends_negation && !is_at_term() && next_.type != Type::kField && !next_.is("(") && !next_.is("*")) return false;
    if (within == Within::kParentheses) return true;
    if (is_first_dialect()) return within == Within::kNegation && !ends_negation;
    if (within == Within::kNegation || within == Within::kField)
      return next_.is_prefix || next_.type == Type::kNumber || next_.type == Type::kParameter;
    return within == Within::kUnion || (within == Within::kUnionOfWords && next_.type != Type::kField);
  }

  Result<Clause> clause(const Scope& scope, Within within) {
    const size_t fields_before = named_fields_;
    Operands operands;
    operands.add(TRY(operand(scope)));
    while (continues(within)) {
      const bool is_of_words = !is_first_dialect() && operands.sort == Sort::kOr && named_fields_ == fields_before;
      const bool is_union = take("|");
      operands.continue_as(is_union ? Sort::kOr : Sort::kAnd);
      const Within of_union = is_of_words ? Within::kUnionOfWords : Within::kUnion;
      operands.add(TRY(clause(scope, is_union ? of_union : Within::kIntersection)));
    }
    if (operands.all.size() > 1) TRY(grow(kBytesOfCondition));
    return operands.finish();
  }

  Result<Clause> nested(const Scope& scope, Within within) {
    if (++nesting_ > kMaxNesting) return error(fmt::format("a query has at most {} levels", kMaxNesting));
    Result<Clause> result = clause(scope, within);
    --nesting_;
    return result;
  }

  Result<Clause> operand(const Scope& scope) {
    TRY(grow(kBytesOfCondition));
    if (next_.type == Type::kField) return field(scope);
    if (take("-")) return TRY(nested(scope, Within::kNegation)).transform(negated);
    if (take("*")) return Condition{Sort::kAll};
    if (take("(")) {
      Clause inner = TRY(nested(scope, Within::kParentheses));
      TRY(demand(")"));
      return inner;
    }
    if (is_first_dialect() && take("\"")) return phrase_of_first_dialect(scope);
    if (is_at(Type::kQuoted)) return phrase(scope);
    if (is_at_stop_word()) {
      take();
      return std::nullopt;
    }
    return is_first_dialect() && !next_.is_prefix ? run_of_words(scope) : term(scope);
  }

  // In dialect 1, words in a row are one operand. A stop word ends the row, and so does a number behind two words.
  Result<Clause> run_of_words(const Scope& scope) {
    Operands words;
    words.add(TRY(term(scope)));
    while ((is_at(Type::kWord) && !is_at_stop_word()) || (is_at(Type::kNumber) && words.all.size() == 1)) {
      TRY(grow(kBytesOfCondition));
      words.add(TRY(term(scope)));
    }
    return words.finish();
  }

  Result<Condition> leaf(Sort sort, std::vector<size_t> attributes, std::vector<TermPattern> patterns) {
    size_t bytes = kBytesOfCondition + sizeof(size_t) * attributes.capacity();
    for (const TermPattern& pattern : patterns) bytes += heap_bytes_of(pattern.text.capacity());
    TRY(grow(bytes));
    if (sort == Sort::kTerm) std::ranges::sort(patterns);
    return Condition{.sort = sort, .attributes = std::move(attributes), .patterns = std::move(patterns)};
  }

  // Redis finds nothing for a prefix of fewer than two bytes.
  Result<void> check_prefix(std::string_view prefix) const {
    return prefix.size() >= 2 ? Result<void>() : unsupported("prefixes of fewer than two letters are");
  }

  // A word, number, prefix or parameter in a text.
  Result<Clause> term(const Scope& scope) {
    const QueryToken token = next_;
    const std::string_view text = TRY(take_text("a word, '@', '(', '-' or '*'"));
    if (token.type == Type::kWord && !is_first_dialect() && equals_ignoring_case(text, "ismissing") && next_.is("("))
      return unsupported("ismissing() is");
    std::string word = word_of(text);
    if (token.is_prefix) {
      TRY(check_prefix(word));
      return leaf(Sort::kTerm, scope.attributes, {{Kind::kPrefix, std::move(word)}});
    }
    // Dialect 2 leaves a number as it stands, so 1E5 finds nothing.
    if (token.type == Type::kNumber && !is_first_dialect())
      return leaf(Sort::kTerm, scope.attributes, {{Kind::kExact, std::string(text)}});
    if (syntax_.is_verbatim) return leaf(Sort::kTerm, scope.attributes, {{Kind::kExact, std::move(word)}});
    return with_stem(scope, std::move(word));
  }

  // A word stands for itself, for the words with its stem, and for the stem as a word. Each of the three has a score.
  Result<Clause> with_stem(const Scope& scope, std::string word) {
    std::string stem = language_.stem_of(word);
    std::vector<TermPattern> patterns;
    patterns.reserve(3);
    if (stem != word) patterns.emplace_back(Kind::kExact, stem);
    patterns.emplace_back(Kind::kStem, std::move(stem));
    const auto has_stems = [this](size_t at) { return schema_.attributes[at].stems; };
    if (!scope.is_named || std::ranges::all_of(scope.attributes, has_stems)) {
      patterns.emplace_back(Kind::kExact, std::move(word));
      return leaf(Sort::kTerm, scope.attributes, std::move(patterns));
    }
    // A field with NOSTEM that is named has only the word itself.
    std::vector<size_t> stemmed;
    std::ranges::copy_if(scope.attributes, std::back_inserter(stemmed), has_stems);
    Operands both{Sort::kOr};
    if (!stemmed.empty()) {
      TRY(grow(kBytesOfCondition));
      both.add(TRY(leaf(Sort::kTerm, std::move(stemmed), std::move(patterns))));
    }
    both.add(TRY(leaf(Sort::kTerm, scope.attributes, {{Kind::kExact, std::move(word)}})));
    return both.finish();
  }

  Result<Clause> phrase_of(const Scope& scope, std::vector<TermPattern> words) {
    const Sort sort = words.size() > 1 ? Sort::kPhrase : Sort::kTerm;
    return leaf(sort, scope.attributes, std::move(words));
  }

  // Begins after the opening quote.
  Result<Clause> phrase_of_first_dialect(const Scope& scope) {
    std::vector<TermPattern> words;
    while (!take("\"")) {
      if (!is_at(Type::kWord) && !is_at(Type::kNumber)) return expected("a word or '\"'");
      TRY(grow(kBytesOfCondition));
      if (!is_at_stop_word()) words.emplace_back(Kind::kExact, word_of(next_.text));
      take();
    }
    if (words.empty()) return std::nullopt;
    return phrase_of(scope, std::move(words));
  }

  // As in Redis, '$' separates no words here, and stop words stay although no key has them.
  Result<Clause> phrase(const Scope& scope) {
    const std::string_view text = before_null(take().text);
    std::vector<TermPattern> words;
    for (size_t begin = 0, end = 0; begin < text.size(); begin = ++end) {
      while (end < text.size() && (!separates_words(text[end]) || text[end] == '$')) end += text[end] == '\\' ? 2 : 1;
      if (end == begin) continue;
      TRY(grow(kBytesOfCondition));
      words.emplace_back(Kind::kExact, word_of(text.substr(begin, end - begin)));
    }
    return phrase_of(scope, std::move(words));
  }

  Result<size_t> take_attribute() {
    const std::string name = unescaped(next_.text, /*is_word=*/true);
    const std::optional<size_t> attribute = schema_.find(name);
    if (!attribute) return error("Unknown field " + kv::quoted_word(name));
    if (!schema_.attributes[*attribute].is_searchable) return error(kv::quoted_word(name) + " has NOINDEX");
    take();
    return *attribute;
  }

  Result<void> demand_type(size_t attribute, Attribute::Type type) const {
    if (schema_.attributes[attribute].type == type) return {};
    return expected(fmt::format("a {} field before this", Attribute::kTypeNames[std::to_underlying(type)]));
  }

  // Begins at '@'.
  Result<Clause> field(const Scope& outer) {
    ++named_fields_;
    std::vector<size_t> named{TRY(take_attribute())};
    while (take("|")) {
      if (!is_at_term()) return expected("the name of a field");
      TRY(grow(kBytesOfCondition));
      named.push_back(TRY(take_attribute()));
    }
    if (named.size() == 1 && !next_.is(":")) return comparison(named[0]);
    TRY(demand(":"));
    if (named.size() == 1 && next_.is("{")) return tags(named[0]);
    if (named.size() == 1 && next_.is("[")) return range(named[0]);
    for (const size_t attribute : named) TRY(demand_type(attribute, Attribute::Type::kText));
    std::ranges::sort(named);
    Scope inner{.is_named = true};
    std::ranges::set_intersection(outer.attributes, named, std::back_inserter(inner.attributes));
    return nested(inner, Within::kField);
  }

  Result<double> number() {
    bool is_negative = false;
    while (take("-")) is_negative = !is_negative;
    const double value = TRY(parse_bound(TRY(take_text("a number"))));
    return is_negative ? -value : value;
  }

  // @name >= 5
  Result<Clause> comparison(size_t attribute) {
    for (const std::string_view sign : {"==", "!=", "<=", ">=", "<", ">"}) {
      if (!take(sign)) continue;
      TRY(demand_type(attribute, Attribute::Type::kNumeric));
      const double bound = TRY(number());
      Condition range{.sort = Sort::kRange, .attributes = {attribute}};
      if (sign[0] != '<') range.range.min_value = bound;
      if (sign[0] != '>') range.range.max_value = bound;
      range.range.excludes_min = sign == ">";
      range.range.excludes_max = sign == "<";
      if (sign != "!=") return range;
      TRY(grow(kBytesOfCondition));
      return negated(std::move(range));
    }
    return expected("':' or a comparison");
  }

  // Begins at '['.
  Result<Clause> range(size_t attribute) {
    if (schema_.attributes[attribute].type == Attribute::Type::kVector) return unsupported("VECTOR_RANGE is");
    TRY(demand_type(attribute, Attribute::Type::kNumeric));
    take();
    NumberRange range;
    range.excludes_min = take("(");
    range.min_value = TRY(number());
    range.excludes_max = take("(");
    range.max_value = next_.is("]") && !range.excludes_min && !range.excludes_max ? range.min_value : TRY(number());
    TRY(demand("]"));
    return Condition{.sort = Sort::kRange, .attributes = {attribute}, .range = range};
  }

  // Parses a prefix, or several terms, which are joined by single blanks into one tag.
  Result<TermPattern> tag() {
    TRY(grow(kBytesOfCondition));
    if (next_.is_prefix) {
      TermPattern prefix{Kind::kPrefix, unescaped(before_null(TRY(take_text("a tag"))))};
      TRY(check_prefix(prefix.text));
      return prefix;
    }
    TermPattern pattern;
    size_t terms = 0;
    bool has_stop_word = false;
    do {
      has_stop_word = has_stop_word || (is_first_dialect() && is_at_stop_word());
      if (++terms > 1) pattern.text += ' ';
      pattern.text += unescaped(before_null(TRY(take_text("a tag"))));
    } while (is_at_term() && !next_.is_prefix);
    // Redis refuses such a tag, or looks for it without the stop word.
    if (has_stop_word && terms > 1)
      return error("a tag with a stop word needs backslashes before its blanks, or DIALECT 2");
    if (pattern.text.empty()) return unsupported("empty tags are");
    return pattern;
  }

  // Begins at '{'.
  Result<Clause> tags(size_t attribute) {
    TRY(demand_type(attribute, Attribute::Type::kTag));
    take();
    std::vector<TermPattern> patterns;
    do {
      TermPattern& pattern = patterns.emplace_back(TRY(tag()));
      if (!schema_.attributes[attribute].is_case_sensitive) pattern.text = in_lower_case(pattern.text);
    } while (take("|"));
    if (!take("}")) return expected("'}', or a backslash before punctuation in a tag");
    if (is_first_dialect() && next_.is("|")) {
      // Redis would take the word for another tag of the list.
      const Type behind = QueryLexer(lexer_).next().type;
      if (behind == Type::kWord || behind == Type::kNumber)
        return error("a word behind '}|' needs parentheses or DIALECT 2");
    }
    return leaf(Sort::kTerm, {attribute}, std::move(patterns));
  }

  // Begins after "=>": [KNN count @name $vector [EF_RUNTIME n] [AS name]]
  Result<Nearest> nearest() {
    if (next_.is("{")) return unsupported("attributes in braces are");
    TRY(demand("["));
    if (!equals_ignoring_case(TRY(take_text("KNN")), "knn")) return expected("KNN");
    Nearest result{.count = TRY(take_count("the count of KNN"))};
    if (next_.type != Type::kField) return expected("'@'");
    result.attribute = TRY(take_attribute());
    TRY(demand_type(result.attribute, Attribute::Type::kVector));
    const Attribute& attribute = schema_.attributes[result.attribute];
    const kv::indexes::VectorOptions& options = attribute.vector;
    if (next_.type != Type::kParameter) return expected("'$'");
    result.vector = Metric(options).vector_of(TRY(take_text("'$'")));
    result.breadth = options.search_breadth;
    result.name = fmt::format("__{}_score", attribute.name);
    if (result.vector.empty())
      return kv::rejected(fmt::format("ERR the query vector must have {} bytes: {} finite numbers of the type FLOAT{}",
                                      options.bytes(), options.dimensions, options.has_doubles ? 64 : 32));
    while (!take("]")) {
      const std::string_view option = TRY(take_text("']'"));
      if (equals_ignoring_case(option, "as"))
        result.name = TRY(take_text("a name"));
      else if (equals_ignoring_case(option, "ef_runtime"))
        result.breadth = TRY(take_count("EF_RUNTIME"));
      else
        return kv::indexes::unsupported_option(option);
    }
    TRY(grow(kBytesOfCondition + result.vector.capacity() * sizeof(double) + result.name.capacity()));
    return result;
  }

  Result<size_t> take_count(std::string_view what) {
    const std::string_view word = TRY(take_text(what));
    return kv::indexes::WordReader({&word, 1}).integer(what, 0, limits::kMaxSearchResults);
  }

  QueryLexer lexer_;
  QueryToken next_ = lexer_.next();
  const QuerySyntax& syntax_;
  const kv::indexes::Schema& schema_;
  const Language& language_;
  size_t named_fields_ = 0;  // The number of '@' clauses so far.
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
