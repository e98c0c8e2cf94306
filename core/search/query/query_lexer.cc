#include "core/search/query/query_lexer.h"

#include "core/base/text.h"
#include "core/search/index/words.h"

namespace mneme::search {

using Type = QueryToken::Type;

size_t QueryLexer::end_of_word(size_t from) const {
  for (;;) {
    const char c = at(from);
    if (c == '\\' && (is_punctuation(at(from + 1)) || is_space(at(from + 1))))
      from += 2;
    else if (c != '\\' && !separates_words(c) && !is_control(c))
      ++from;
    else
      return from;
  }
}

size_t QueryLexer::end_of_digits(size_t from) const {
  while (is_digit(at(from))) ++from;
  return from;
}

// Dialect 1 lacks the forms +1, .5, 5., 1e+5 and INF.
size_t QueryLexer::end_of_number(size_t from) const {
  const auto behind_sign = [this](size_t offset) {
    return offset + (at(offset) == '-' || (at(offset) == '+' && !is_first_dialect_) ? 1 : 0);
  };
  const size_t letters = from + (at(from) == '-' || at(from) == '+' ? 1 : 0);
  const std::string_view name = text_.substr(letters, 3);
  if (is_first_dialect_ ? name == "inf" : equals_ignoring_case(name, "inf")) return letters + name.size();
  const size_t digits = behind_sign(from);
  size_t end = end_of_digits(digits);
  if (at(end) == '.') {
    const bool has_whole = end > digits;
    const bool has_fraction = is_digit(at(end + 1));
    if (is_first_dialect_ ? has_whole && has_fraction : has_whole || has_fraction) end = end_of_digits(end + 1);
  }
  if (end == digits) return from;
  if (to_lower(at(end)) == 'e' && is_digit(at(behind_sign(end + 1)))) return end_of_digits(behind_sign(end + 1));
  return end;
}

// A quote behind a backslash ends the text only if no later one does.
size_t QueryLexer::end_of_quoted(size_t from) const {
  const char quote = at(from);
  if (is_first_dialect_ || (quote != '"' && quote != '\'')) return from;
  size_t end = from;
  for (size_t next = text_.find(quote, from + 1); next != std::string_view::npos; next = text_.find(quote, next + 1)) {
    end = next + 1;
    if (text_[next - 1] != '\\') break;
  }
  return end;
}

// Redis asks for a backslash before a dot in a name, and refuses the query otherwise.
size_t QueryLexer::end_of_field(size_t from) const {
  size_t end = end_of_word(from);
  while (end > from && at(end) == '.' && end_of_word(end + 1) > end + 1) end = end_of_word(end + 1);
  return end;
}

QueryToken QueryLexer::take(Type type, size_t begin, size_t end) {
  const QueryToken token{.type = type, .text = text_.substr(begin, end - begin), .offset = offset_};
  offset_ = end;
  return token;
}

std::optional<QueryToken> QueryLexer::take_term() {
  const size_t word = end_of_word(offset_);
  const size_t number = end_of_number(offset_);
  const size_t quoted = end_of_quoted(offset_);
  QueryToken token;
  if (number > offset_ && number >= word) {
    // Redis reads `-info` as the number -inf and the word "o", and so finds nothing.
    if (at(offset_) == '-' && !is_digit(at(number - 1)) && end_of_word(number) > number)
      return QueryToken{Type::kUnsupported, "without parentheses, '-' before such a word is", false, offset_};
    token = take(Type::kNumber, offset_, number);
  } else if (word > offset_) {
    if (word == offset_ + 1 && at(offset_) == '_' && at(word) != '*') return std::nullopt;  // punctuation
    if (word == offset_ + 1 && at(offset_) == 'w' && end_of_quoted(word) > word + 2)
      return QueryToken{Type::kUnsupported, "wildcards are", false, offset_};
    token = take(Type::kWord, offset_, word);
  } else if (quoted > offset_) {
    token = take(Type::kQuoted, offset_ + 1, quoted - 1);
    ++offset_;
  } else if (at(offset_) == '$' && end_of_word(offset_ + 1) > offset_ + 1) {
    token = take(Type::kParameter, offset_ + 1, end_of_word(offset_ + 1));
  } else {
    return std::nullopt;
  }
  token.is_prefix = at(offset_) == '*';
  if (token.is_prefix) ++offset_;
  return token;
}

std::optional<QueryToken> QueryLexer::take_other() {
  const auto unsupported = [this](std::string_view what) {
    return QueryToken{Type::kUnsupported, what, false, offset_};
  };
  const size_t next = offset_ + 1;
  const char c = at(offset_);
  if (c == '@' && end_of_field(next) > next) return take(Type::kField, next, end_of_field(next));
  if (c == '%') return unsupported("fuzzy matching is");
  if (c == '~') return unsupported("optional terms are");
  if (c == '*' && (at(next) == '$' || std::max({end_of_word(next), end_of_number(next), end_of_quoted(next)}) > next))
    return unsupported("matching of suffixes and infixes is");
  if (c == '=' && at(next) == '>') return take(Type::kSign, offset_, next + 1);
  if (is_behind_field_ && std::string_view("=!<>").contains(c))
    return take(Type::kSign, offset_, at(next) == '=' ? next + 1 : next);
  if (std::string_view("()[]{}|:;-*\"").contains(c)) return take(Type::kSign, offset_, next);
  return std::nullopt;
}

QueryToken QueryLexer::next() {
  for (; offset_ < text_.size(); ++offset_) {
    std::optional<QueryToken> token = take_term();
    if (!token) token = take_other();
    if (!token) continue;
    is_behind_field_ = token->type == Type::kField;
    return *token;
  }
  return {.offset = offset_};
}

}  // namespace mneme::search
