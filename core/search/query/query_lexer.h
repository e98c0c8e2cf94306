// Cuts the text of a query into tokens as RediSearch does: the longest token wins, and punctuation without a meaning is
// skipped. So `a.b` is two words, `a-b` is a word, '-' and a word, and `a-5` is a word and the number -5.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace mneme::search {

struct QueryToken {
  enum class Type : uint8_t {
    kEnd,
    kWord,
    kNumber,
    kQuoted,       // "text" or 'text' in dialect 2; in dialect 1 a quote is a kSign
    kParameter,    // $text
    kField,        // @text
    kSign,         // one of ( ) [ ] { } | : ; - * " => or, behind a field, a comparison
    kUnsupported,  // The text names the feature and ends with "is" or "are", for an error message.
  };

  Type type = Type::kEnd;
  std::string_view text;   // with its backslashes
  bool is_prefix = false;  // a '*' follows a word, number, quoted text or parameter
  size_t offset = 0;

  bool is(std::string_view sign) const { return type == Type::kSign && text == sign; }
};

class QueryLexer {
 public:
  // `text` outlives the tokens.
  QueryLexer(std::string_view text, size_t dialect) : text_(text), is_first_dialect_(dialect == 1) {}

  QueryToken next();

 private:
  char at(size_t offset) const { return offset < text_.size() ? text_[offset] : '\0'; }
  // Each returns `from` if no such thing begins there.
  size_t end_of_word(size_t from) const;
  size_t end_of_digits(size_t from) const;
  size_t end_of_number(size_t from) const;
  size_t end_of_quoted(size_t from) const;
  size_t end_of_field(size_t from) const;

  // Both advance offset_ only if they return a token.
  std::optional<QueryToken> take_term();
  std::optional<QueryToken> take_other();
  QueryToken take(QueryToken::Type type, size_t begin, size_t end);

  const std::string_view text_;
  const bool is_first_dialect_;
  size_t offset_ = 0;
  bool is_behind_field_ = false;
};

}  // namespace mneme::search
