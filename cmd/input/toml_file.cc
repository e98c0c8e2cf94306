#include "cmd/input/toml_file.h"

#include <fmt/format.h>

#include <algorithm>
#include <new>
#include <vector>

#include "cmd/input/text_file.h"
#include "core/base/text.h"

namespace mneme::cmd {

namespace {

// Checks the limits in one pass, and overwrites comments with spaces. The scanner follows correct TOML exactly. After a
// syntax error its counts may be wrong, but toml++ stops at that error.
class TomlScanner {
 public:
  explicit TomlScanner(std::string& text) : text_(text) {}

  // After an error, position() is at the mistake.
  Result<void> scan() {
    while (at_ < text_.size()) {
      const char next = text_[at_];
      if (next == '#') {
        for (; at_ < text_.size() && text_[at_] != '\n'; ++at_) text_[at_] = ' ';
      } else if (next == ' ' || next == '\t' || next == '\r' || next == '\n') {
        if (next == '\n' && open_.empty()) expect_key(header_depth_);
        ++at_;
      } else if (static_cast<uint8_t>(next) >= 0x80) {
        return mistake(
            "a character outside quotes is not ASCII, such as a curly quote or a no-break space; type it again");
      } else {
        TRY(expects_key_ ? take_in_key() : take_in_value());
      }
    }
    return {};
  }
  size_t position() const { return at_; }

 private:
  // A list or an inline table that has not ended yet.
  struct Bracket {
    bool is_table;
    size_t depth;  // The depth of a value in the list, or of the table itself.
  };

  static std::unexpected<Error> mistake(std::string error_message) {
    return fail(ErrorCode::kInvalid, std::move(error_message));
  }
  static bool is_bare(char c) {
    return is_digit(c) || (to_lower(c) >= 'a' && to_lower(c) <= 'z') || c == '_' || c == '-';
  }
  static bool is_quote(char c) { return c == '"' || c == '\''; }

  void expect_key(size_t depth) {
    expects_key_ = true;
    in_header_ = false;
    depth_ = depth;
  }

  Result<void> descend() {
    if (++depth_ <= kMaxTomlDepth) return {};
    return mistake(fmt::format("keys, tables and lists are nested deeper than the limit of {} levels", kMaxTomlDepth));
  }

  Result<void> take_in_key() {
    const char next = text_[at_];
    if (is_bare(next) || is_quote(next)) return take_key_part();
    if (next == '[' && open_.empty()) return take_header_start();
    if (next == ']' && in_header_) header_depth_ = depth_;
    if (next == '=') expects_key_ = false;
    if (next == '}') close_bracket();
    ++at_;
    return {};
  }

  // toml++ 3.3 assumes that a key follows the brackets, and has undefined behaviour otherwise.
  Result<void> take_header_start() {
    expect_key(0);
    in_header_ = true;
    at_ += text_.compare(at_, 2, "[[") == 0 ? 2 : 1;
    const size_t name = text_.find_first_not_of(" \t", at_);
    if (name != std::string::npos && (is_bare(text_[name]) || is_quote(text_[name]))) return {};
    return mistake("a name must follow the '[' of a section");
  }

  Result<void> take_key_part() {
    const size_t start = at_;
    if (is_quote(text_[at_]))
      skip_string();
    else
      while (at_ < text_.size() && is_bare(text_[at_])) ++at_;
    if (at_ - start > kMaxTomlKeyBytes)
      return mistake(fmt::format("a key is longer than the limit of {} bytes", kMaxTomlKeyBytes));
    if (++keys_ > kMaxTomlKeys)
      return mistake(fmt::format("the file has more keys than the limit of {}", kMaxTomlKeys));
    return descend();
  }

  Result<void> take_in_value() {
    const char next = text_[at_];
    if (is_quote(next)) {
      skip_string();
      return {};
    }
    if (next == '[') TRY(descend());
    if (next == '[' || next == '{') {
      if (open_.size() == kMaxTomlDepth) return mistake("a key must follow each '{'");
      open_.push_back({next == '{', depth_});
    }
    if (next == ']' || next == '}') close_bracket();
    if ((next == '[' || next == '{' || next == ',') && !open_.empty()) TRY(begin_element());
    ++at_;
    return {};
  }

  Result<void> begin_element() {
    depth_ = open_.back().depth;
    expects_key_ = open_.back().is_table;
    if (expects_key_ || ++values_ <= kMaxTomlValues) return {};
    return mistake(fmt::format("the lists of the file have more values than the limit of {}", kMaxTomlValues));
  }

  void close_bracket() {
    if (!open_.empty()) open_.pop_back();
    expects_key_ = false;
  }

  // Skips "...", '...', """...""" or '''...'''. A string in single quotes has no escapes.
  void skip_string() {
    const char quote = text_[at_];
    const std::string triple(3, quote);
    const bool is_long = text_.compare(at_, 3, triple) == 0;
    for (at_ += is_long ? 3 : 1; at_ < text_.size(); ++at_) {
      if (text_[at_] == '\\' && quote == '"' && at_ + 1 < text_.size()) {
        ++at_;
      } else if (!is_long && text_[at_] == '\n') {
        return;
      } else if (text_[at_] == quote && (!is_long || text_.compare(at_, 3, triple) == 0)) {
        // Up to two more quotes before the three that end a long string are a part of it.
        const size_t end = std::min(text_.size(), at_ + (is_long ? 5 : 1));
        while (at_ < end && text_[at_] == quote) ++at_;
        return;
      }
    }
  }

  std::string& text_;
  size_t at_ = 0;
  bool expects_key_ = true;
  bool in_header_ = false;
  size_t header_depth_ = 0;  // parts of the last table header
  size_t depth_ = 0;         // levels above position()
  std::vector<Bracket> open_;
  size_t keys_ = 0;
  size_t values_ = 0;
};

// Returns advice on an error of toml++, as a suffix for the error message.
std::string_view advice_for_syntax(std::string_view description) {
  if (description.contains("escape sequence")) return "; write \\\\ for a backslash, or use single quotes";
  if (description.contains("leading zero")) return "";
  for (const std::string_view value : {"parsing value", "integer", "floating-point", "boolean", "date", "time"})
    if (description.substr(0, description.find(':')).contains(value))
      return "; text, addresses and numbers with a unit need quotes";
  return "";
}

}  // namespace

Result<toml::table> parse_toml(std::string_view where, std::string text) {
  const auto at_line = [where](auto line, std::string_view error_message) {
    return fail(ErrorCode::kInvalid, fmt::format("{}:{}: {}", where, line, error_message));
  };
  const auto at_byte = [&](size_t position, std::string_view error_message) {
    return at_line(std::ranges::count(std::string_view(text).substr(0, position), '\n') + 1, error_message);
  };
  if (const size_t zero = text.find('\0'); zero != std::string::npos)
    return at_byte(zero, "the file has a zero byte, so it is binary or mixes encodings; save it as UTF-8");
  TomlScanner scanner(text);
  if (const auto scanned = scanner.scan(); !scanned) return at_byte(scanner.position(), scanned.error().message);
  if (const size_t valid = utf8_prefix_bytes(text); valid < text.size())
    return at_byte(valid, "this line is not UTF-8; save the file as UTF-8");
  try {
    return toml::parse(text);
  } catch (const toml::parse_error& error) {
    return at_line(error.source().begin.line,
                   fmt::format("{}{}", error.description(), advice_for_syntax(error.description())));
  } catch (const std::bad_alloc&) {
    return at_line(1, "there is not enough memory to read this file");
  }
}

std::string toml_string(std::string_view text) {
  std::string out = "\"";
  while (!text.empty()) {
    const size_t valid = utf8_prefix_bytes(text);
    for (const char byte : text.substr(0, valid)) {
      if (byte == '"' || byte == '\\') out += '\\';
      if (static_cast<uint8_t>(byte) < 0x20 || byte == 0x7f)
        out += fmt::format("\\u{:04x}", static_cast<uint8_t>(byte));
      else
        out += byte;
    }
    if (valid < text.size()) out += '?';
    text.remove_prefix(std::min(valid + 1, text.size()));
  }
  return out + '"';
}

}  // namespace mneme::cmd
