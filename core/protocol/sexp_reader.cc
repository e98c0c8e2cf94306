#include "core/protocol/sexp_reader.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>

#include "core/base/text.h"

namespace mneme::protocol {

namespace {

bool is_blank(char c) { return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f'; }
bool ends_atom(char c) { return is_blank(c) || c == '(' || c == ')' || c == '"' || c == ';'; }

// The letter that follows the backslash in the short escape of `c`; 0 if there is none.
char escape_letter(char c) {
  switch (c) {
    case '"':
    case '\\': return c;
    case '\n': return 'n';
    case '\t': return 't';
    case '\r': return 'r';
    case '\b': return 'b';
    default: return 0;
  }
}

// Each of these tests a signed byte, or a vector of them. Bytes above 127 are negative.
constexpr auto kIsQuoteOrBackslash = [](auto c) { return (c == '"') | (c == '\\'); };
constexpr auto kNeedsEscape = [](auto c) { return (c < ' ') | (c > '~') | kIsQuoteOrBackslash(c); };
constexpr auto kIsSpecial = [](auto c) {
  return kNeedsEscape(c) | (c == ' ') | (c == '(') | (c == ')') | (c == ';') | (c == '#') | (c == '|');
};

// Returns the size of the text if no byte matches.
size_t find_first(std::string_view text, size_t from, auto matches) {
  using Block [[gnu::vector_size(16)]] = signed char;
  for (Block block; from + sizeof block <= text.size(); from += sizeof block) {
    std::memcpy(&block, &text[from], sizeof block);
    const auto halves = std::bit_cast<std::array<uint64_t, 2>>(matches(block));
    if ((halves[0] | halves[1]) != 0) break;
  }
  while (from < text.size() && matches(static_cast<signed char>(text[from])) == 0) ++from;
  return from;
}

bool needs_quotes(std::string_view text) {
  for (size_t at = 0; (at = find_first(text, at, kIsSpecial)) < text.size(); ++at) {
    const std::string_view pair = text.substr(at, 2);
    if ((text[at] != '#' && text[at] != '|') || pair == "#|" || pair == "|#") return true;
  }
  return text.empty();
}

}  // namespace

void put_sexp_atom(std::string& out, std::string_view text) {
  if (!needs_quotes(text)) {
    out += text;
    return;
  }
  out += '"';
  for (size_t from = 0;; ++from) {
    const size_t stop = find_first(text, from, kNeedsEscape);
    out += text.substr(from, stop - from);
    if ((from = stop) == text.size()) break;
    out += '\\';
    if (const char letter = escape_letter(text[stop])) {
      out += letter;
    } else {
      auto byte = static_cast<unsigned>(static_cast<uint8_t>(text[stop]));
      out += static_cast<char>('0' + byte / 100);
      out += static_cast<char>('0' + byte / 10 % 10);
      out += static_cast<char>('0' + byte % 10);
    }
  }
  out += '"';
}

size_t sexp_atom_size(std::string_view text) {
  if (!needs_quotes(text)) return text.size();
  size_t size = text.size() + 2;
  for (size_t at = 0; (at = find_first(text, at, kNeedsEscape)) < text.size(); ++at)
    size += escape_letter(text[at]) != 0 ? 1 : 3;
  return size;
}

SexpReader::Token SexpReader::failed(size_t position, std::string_view what) {
  error_.message = fmt::format("S-expression, byte {}: {}", position, what);
  return Token::kError;
}

bool SexpReader::skip_block_comment() {
  size_t begin = at_;
  size_t open = 0;
  do {
    if (at_ == text_.size()) {
      failed(begin, "a comment #| without its |#");
      return false;
    }
    char c = text_[at_];
    if (c == '"') {
      if (!read_quoted()) return false;
    } else if (c == '#' && at(at_ + 1) == '|') {
      ++open;
      at_ += 2;
    } else if (c == '|' && at(at_ + 1) == '#') {
      --open;
      at_ += 2;
    } else {
      ++at_;
    }
  } while (open != 0);
  return true;
}

// Skips blanks and comments up to the next token or the end.
SexpReader::Skip SexpReader::skip_blanks() {
  while (at_ < text_.size()) {
    char c = text_[at_];
    if (is_blank(c)) {
      ++at_;
    } else if (c == ';') {
      at_ = std::min(text_.find('\n', at_), text_.size());
    } else if (c == '#' && at(at_ + 1) == ';') {
      ++left_out_[depth_];
      ++leaving_out_;
      at_ += 2;
    } else if (c == '#' && at(at_ + 1) == '|') {
      if (!skip_block_comment()) return Skip::kFailed;
    } else {
      break;
    }
  }
  return Skip::kToken;
}

// Reads one escape of a quoted atom; at_ is after the backslash. Appends to unescaped_.
bool SexpReader::read_escape() {
  char c = at(at_);
  constexpr std::string_view kFrom = "ntbr\\\"' ", kTo = "\n\t\b\r\\\"' ";
  if (at_ == text_.size()) return true;  // the caller reports the missing quote
  if (size_t known = kFrom.find(c); known != std::string_view::npos) {
    unescaped_ += kTo[known];
    ++at_;
  } else if (is_digit(c)) {
    if (!is_digit(at(at_ + 1)) || !is_digit(at(at_ + 2))) {
      failed(at_ - 1, "an escape \\ddd needs three decimal digits");
      return false;
    }
    int value = (c - '0') * 100 + (text_[at_ + 1] - '0') * 10 + (text_[at_ + 2] - '0');
    if (value > 255) {
      failed(at_ - 1, "an escape \\ddd above 255");
      return false;
    }
    unescaped_ += static_cast<char>(value);
    at_ += 3;
  } else if (c == 'x') {
    int high = hex_value(at(at_ + 1));
    int low = hex_value(at(at_ + 2));
    if (high < 0 || low < 0) {
      failed(at_ - 1, "an escape \\xHH needs two hexadecimal digits");
      return false;
    }
    unescaped_ += static_cast<char>(high * 16 + low);
    at_ += 3;
  } else if (c == '\n' || (c == '\r' && at(at_ + 1) == '\n')) {
    at_ += c == '\r' ? 2 : 1;
    while (at(at_) == ' ' || at(at_) == '\t') ++at_;
  } else {
    (unescaped_ += '\\') += c;
    ++at_;
  }
  return true;
}

// Reads a quoted atom; at_ is at the opening quote. An atom without escapes stays a view into the text.
bool SexpReader::read_quoted() {
  size_t begin = at_++;
  size_t stop = find_first(text_, at_, kIsQuoteOrBackslash);
  if (at(stop) == '"') {
    atom_ = text_.substr(at_, stop - at_);
    at_ = stop + 1;
    return true;
  }
  unescaped_.clear();
  while (stop < text_.size()) {
    unescaped_ += text_.substr(at_, stop - at_);
    at_ = stop + 1;
    if (text_[stop] == '"') {
      atom_ = unescaped_;
      return true;
    }
    if (!read_escape()) return false;
    stop = find_first(text_, at_, kIsQuoteOrBackslash);
  }
  failed(begin, "a quoted atom without its closing quote");
  return false;
}

bool SexpReader::read_unquoted() {
  size_t begin = at_;
  while ((at_ = find_first(text_, at_, kIsSpecial)) < text_.size() && !ends_atom(text_[at_])) {
    char c = text_[at_];
    char following = at(at_ + 1);
    if ((c == '#' && following == '|') || (c == '|' && following == '#')) {
      failed(at_, at_ == begin ? "the end of a comment, |#, without its beginning"
                               : "#| or |# inside an atom without quotes");
      return false;
    }
    ++at_;
  }
  atom_ = text_.substr(begin, at_ - begin);
  return true;
}

// Called when an S-expression at the current depth is complete. Returns false if a `#;` removes it.
bool SexpReader::counts() {
  if (left_out_[depth_] > 0) {
    --left_out_[depth_];
    --leaving_out_;
    return false;
  }
  return leaving_out_ == 0;
}

SexpReader::Token SexpReader::next() {
  while (true) {
    if (!error_.message.empty() || skip_blanks() == Skip::kFailed) return Token::kError;
    begin_ = at_;
    if (at_ == text_.size()) {
      if (depth_ != 0) return failed(at_, fmt::format("it ends with {} list(s) still open", depth_));
      if (leaving_out_ != 0) return failed(at_, "#; without an S-expression that it leaves out");
      return Token::kEnd;
    }
    switch (text_[at_]) {
      case '(':
        if (depth_ == limits::kMaxSexpDepth) {
          return failed(at_, fmt::format("lists nested deeper than {}", limits::kMaxSexpDepth));
        }
        ++at_;
        ++depth_;  // left_out_ is 0 at the new depth, because ')' is an error until it is
        if (leaving_out_ == 0) return Token::kOpen;
        break;
      case ')':
        if (depth_ == 0) return failed(at_, "a closing parenthesis too many");
        if (left_out_[depth_] != 0) return failed(at_, "#; without an S-expression that it leaves out");
        ++at_;
        --depth_;
        if (counts()) return Token::kClose;
        break;
      case '"':
        if (!read_quoted()) return Token::kError;
        if (counts()) return Token::kAtom;
        break;
      default:
        if (!read_unquoted()) return Token::kError;
        if (counts()) return Token::kAtom;
        break;
    }
  }
}

}  // namespace mneme::protocol
