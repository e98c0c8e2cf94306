#include <charconv>
#include <cstdlib>

#include "core/base/text.h"
#include "core/script/library/cjson.h"

namespace mneme::script {

namespace {

// Recursive descent. A byte 0 ends the text, and Lua puts one behind every string.
class JsonDecoder {
 public:
  JsonDecoder(lua_State* lua, std::string_view text)
      : lua_(lua), settings_(upvalue_of<JsonSettings>(lua)), text_(text), unescaped_(lua) {}

  void push_document() {
    push_value(0);
    if (peek() != '\0') unexpected("the end");
  }

 private:
  char byte_at(size_t offset) const { return offset < text_.size() ? text_[offset] : '\0'; }

  // Skips blanks, and returns the next byte.
  char peek() {
    for (;; ++at_) {
      const char byte = byte_at(at_);
      if (byte != ' ' && byte != '\t' && byte != '\n' && byte != '\r') return byte;
    }
  }

  bool take(std::string_view word) {
    peek();
    if (!text_.substr(at_).starts_with(word)) return false;
    at_ += word.size();
    return true;
  }

  bool take(char sign) {
    if (peek() != sign) return false;
    ++at_;
    return true;
  }

  [[noreturn]] void refuse(const char* found) const {
    fail(lua_, "Expected %s but found %s at character %d", expected_, found, static_cast<int>(at_ + 1));
  }

  // Raises an error that names the next token.
  [[noreturn]] void unexpected(const char* expected) {
    expected_ = expected;
    const size_t begin = at_;
    const char* found = push_scalar();
    at_ = begin;
    refuse(found);
  }

  // Pushes a scalar, and returns the name of its token type. Raises an error for any other token.
  const char* push_scalar() {
    const char first = peek();
    switch (first) {
      case '{': refuse("T_OBJ_BEGIN");
      case '}': refuse("T_OBJ_END");
      case '[': refuse("T_ARR_BEGIN");
      case ']': refuse("T_ARR_END");
      case ':': refuse("T_COLON");
      case ',': refuse("T_COMMA");
      case '\0': refuse("T_END");
      case '"': push_string(); return "T_STRING";
      default: break;
    }
    if ((first == 't' && take("true")) || (first == 'f' && take("false"))) {
      lua_pushboolean(lua_, first == 't' ? 1 : 0);
      return "T_BOOLEAN";
    }
    if (first == 'n' && take("null")) {
      lua_pushlightuserdata(lua_, nullptr);
      return "T_NULL";
    }
    push_number(first);
    return "T_NUMBER";
  }

  // True at a number that strtod() reads and JSON forbids.
  bool is_at_invalid_number() const {
    const size_t digits = at_ + (byte_at(at_) == '-' ? 1 : 0);
    if (byte_at(digits) == '0') return is_digit(byte_at(digits + 1)) || to_lower(byte_at(digits + 1)) == 'x';
    const std::string_view word = text_.substr(digits, 3);
    return byte_at(at_) == '+' || equals_ignoring_case(word, "inf") || equals_ignoring_case(word, "nan");
  }

  void push_number(char first) {
    const bool begins_well = first == '-' || is_digit(first);
    if (is_at_invalid_number() ? settings_.decode_invalid_numbers == JsonSettings::kOff : !begins_well) {
      refuse(begins_well ? "invalid number" : "invalid token");
    }
    const char* begin = &text_[at_];
    // from_chars() is several times faster. It stops at the x of a hexadecimal number, and refuses an overflow.
    double number = 0;
    const auto [last, error] = std::from_chars(begin, text_.data() + text_.size(), number);
    if (is_digit(first) && error == std::errc() && to_lower(*last) != 'x') {
      at_ += static_cast<size_t>(last - begin);
      return lua_pushnumber(lua_, number);
    }
    char* end = nullptr;
    lua_pushnumber(lua_, std::strtod(begin, &end));
    if (end == begin) refuse("invalid number");
    at_ += static_cast<size_t>(end - begin);
  }

  // The value of \uXXXX, or -1.
  int code_unit_at(size_t offset) const {
    if (byte_at(offset) != '\\' || byte_at(offset + 1) != 'u') return -1;
    int unit = 0;
    for (size_t i = 2; i < 6; ++i) {
      const int digit = hex_value(byte_at(offset + i));
      if (digit < 0) return -1;
      unit = unit * 16 + digit;
    }
    return unit;
  }

  int take_code_point() {
    const auto is_low_surrogate = [](int unit) { return unit >= 0xdc00 && unit < 0xe000; };
    const int first = code_unit_at(at_);
    const bool is_pair = first >= 0xd800 && first < 0xdc00;
    const int last = is_pair ? code_unit_at(at_ + 6) : first;
    if (last < 0 || is_low_surrogate(last) != is_pair) refuse("invalid unicode escape code");
    at_ += is_pair ? 12 : 6;
    return is_pair ? 0x10000 + (first - 0xd800) * 0x400 + (last - 0xdc00) : first;
  }

  void add_utf8(int point) {
    if (point < 0x80) return unescaped_.add(static_cast<char>(point));
    int following = point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
    unescaped_.add(static_cast<char>(0xff80 >> following | point >> (6 * following)));
    while (following-- > 0) unescaped_.add(static_cast<char>(0x80 | (point >> (6 * following) & 0x3f)));
  }

  void take_escape() {
    if (byte_at(at_ + 1) == 'u') return add_utf8(take_code_point());
    const size_t known = kJsonEscapes.find(byte_at(at_ + 1));
    if (known == std::string_view::npos) refuse("invalid escape code");
    unescaped_.add(kJsonEscaped[known]);
    at_ += 2;
  }

  void push_string() {
    unescaped_.clear();
    for (++at_;; take_escape()) {
      const std::string_view rest = text_.substr(at_);
      const auto is_special = [](char byte) { return byte == '"' || byte == '\\' || byte == '\0'; };
      const std::string_view plain(rest.begin(), std::ranges::find_if(rest, is_special));
      unescaped_.add(plain);
      at_ += plain.size();
      if (byte_at(at_) == '\0') refuse("unexpected end of string");
      if (byte_at(at_) == '"') break;
    }
    ++at_;
    unescaped_.push();
  }

  void push_table(int depth) const {
    if (depth > std::min(settings_.decode_depth, kMaxNesting) || lua_checkstack(lua_, 4) == 0) {
      fail(lua_, "Found too many nested data structures (%d) at character %d", depth, static_cast<int>(at_));
    }
    lua_newtable(lua_);
  }

  void push_object(int depth) {
    push_table(depth);
    if (take('}')) return;
    do {
      expected_ = "object key string";
      if (peek() != '"') unexpected(expected_);
      push_string();
      if (!take(':')) unexpected("colon");
      push_value(depth);
      lua_rawset(lua_, -3);
    } while (take(','));
    if (!take('}')) unexpected("comma or object end");
  }

  void push_array(int depth) {
    push_table(depth);
    if (take(']')) return;
    int count = 0;
    do {
      push_value(depth);
      lua_rawseti(lua_, -2, ++count);
    } while (take(','));
    if (!take(']')) unexpected("comma or array end");
  }

  void push_value(int depth) {
    charge(cost::kValue);
    if (take('{')) return push_object(depth + 1);
    if (take('[')) return push_array(depth + 1);
    expected_ = "value";
    push_scalar();
  }

  lua_State* lua_;
  const JsonSettings& settings_;
  std::string_view text_;
  size_t at_ = 0;
  const char* expected_ = "";  // What the next token should be, for error messages.
  TextBuilder unescaped_;
};

}  // namespace

int cjson_decode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  const std::string_view text = text_at(lua, 1);
  if (text.size() >= 2 && text.substr(0, 2).contains('\0')) fail(lua, "JSON parser does not support UTF-16 or UTF-32");
  charge(cost::of_scanning(text.size()));
  JsonDecoder(lua, text).push_document();
  return 1;
}

}  // namespace mneme::script
