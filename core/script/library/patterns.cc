// string.find, match, gmatch and gsub, on top of Matcher.
#include <cstring>

#include "core/base/text.h"
#include "core/script/library/libraries.h"
#include "core/script/library/matcher.h"

namespace mneme::script {

namespace {

// In Lua 5.1, a pattern ends at its first byte 0.
std::string_view pattern_at(lua_State* lua, int index) {
  const std::string_view pattern = text_at(lua, index);
  charge(cost::kValue + pattern.size());
  return before_zero(pattern);
}

bool take_anchor(std::string_view& pattern) {
  const bool is_anchored = pattern.starts_with('^');
  if (is_anchored) pattern.remove_prefix(1);
  return is_anchored;
}

// The third argument counts from 1, or from the end if negative.
size_t start_of_search(lua_State* lua, std::string_view subject) {
  const int64_t position = luaL_optinteger(lua, 3, 1);
  const auto size = static_cast<int64_t>(subject.size());
  return static_cast<size_t>(std::clamp<int64_t>(position < 0 ? size + position : position - 1, 0, size));
}

int push_no_match(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

int push_range(lua_State* lua, size_t begin, size_t end) {
  push_size(lua, begin + 1);
  push_size(lua, end);
  return 2;
}

int find_plain(lua_State* lua, std::string_view subject, size_t from, std::string_view needle) {
  // Unlike string_view::find(), memmem() takes linear time.
  const void* found = ::memmem(subject.data() + from, subject.size() - from, needle.data(), needle.size());
  const size_t at = found != nullptr ? static_cast<const char*>(found) - subject.data() : subject.size();
  charge(cost::of_scanning(at - from));
  return found != nullptr ? push_range(lua, at, at + needle.size()) : push_no_match(lua);
}

int string_find(lua_State* lua) {
  const std::string_view subject = text_at(lua, 1);
  std::string_view pattern = pattern_at(lua, 2);
  const size_t from = start_of_search(lua, subject);
  if (lua_toboolean(lua, 4) != 0 || pattern.find_first_of("^$*+?.([%-") == std::string_view::npos) {
    return find_plain(lua, subject, from, text_at(lua, 2));
  }
  const bool is_anchored = take_anchor(pattern);
  Matcher matcher(lua, subject, pattern);
  if (!matcher.search(from, is_anchored)) return push_no_match(lua);
  const int pushed = push_range(lua, matcher.begin(), matcher.end());
  return pushed + (matcher.has_captures() ? matcher.push_captures() : 0);
}

int string_match(lua_State* lua) {
  const std::string_view subject = text_at(lua, 1);
  std::string_view pattern = pattern_at(lua, 2);
  const bool is_anchored = take_anchor(pattern);
  Matcher matcher(lua, subject, pattern);
  return matcher.search(start_of_search(lua, subject), is_anchored) ? matcher.push_captures() : push_no_match(lua);
}

size_t behind_match(const Matcher& matcher) { return std::max(matcher.end(), matcher.begin() + 1); }

// Upvalues: the subject, the pattern, the offset of the next search.
int next_match(lua_State* lua) {
  const std::string_view subject = text_at(lua, lua_upvalueindex(1));
  Matcher matcher(lua, subject, pattern_at(lua, lua_upvalueindex(2)));
  if (!matcher.search(static_cast<size_t>(lua_tointeger(lua, lua_upvalueindex(3))), false)) return 0;
  push_size(lua, behind_match(matcher));
  lua_replace(lua, lua_upvalueindex(3));
  return matcher.push_captures();
}

int string_gmatch(lua_State* lua) {
  for (const int index : {1, 2}) text_at(lua, index);
  lua_settop(lua, 2);
  push_size(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

void add_expansion(lua_State* lua, const Matcher& matcher, std::string_view text, TextBuilder& out) {
  charge(cost::of_scanning(text.size()));
  for (size_t i = 0; i < text.size(); ++i) {
    const bool is_escaped = text[i] == '%';
    if (is_escaped) ++i;
    const char byte = i < text.size() ? text[i] : '\0';
    if (!is_escaped || !is_digit(byte)) {
      out.add(byte);
    } else if (byte == '0') {
      out.add(matcher.matched());
    } else {
      matcher.push_capture(byte - '1');
      out.add(text_at(lua, -1));
      lua_pop(lua, 1);
    }
  }
}

// The third argument of gsub says what replaces a match.
void add_replacement(lua_State* lua, const Matcher& matcher, TextBuilder& out) {
  charge(cost::kLookup);
  if (lua_isstring(lua, 3) != 0) return add_expansion(lua, matcher, text_at(lua, 3), out);
  if (lua_istable(lua, 3)) {
    matcher.push_capture(0);
    lua_gettable(lua, 3);
  } else {
    lua_pushvalue(lua, 3);
    lua_call(lua, matcher.push_captures(), 1);
  }
  const bool replaces = lua_toboolean(lua, -1) != 0;
  if (replaces && lua_isstring(lua, -1) == 0) fail(lua, "invalid replacement value (a %s)", luaL_typename(lua, -1));
  out.add(replaces ? text_at(lua, -1) : matcher.matched());
  lua_pop(lua, 1);
}

int string_gsub(lua_State* lua) {
  const std::string_view subject = text_at(lua, 1);
  std::string_view pattern = pattern_at(lua, 2);
  const bool is_anchored = take_anchor(pattern);
  const int max_count = std::min(luaL_optint(lua, 4, INT32_MAX), is_anchored ? 1 : INT32_MAX);
  luaL_argcheck(lua, lua_isstring(lua, 3) || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                "string/function/table expected");
  Matcher matcher(lua, subject, pattern);
  TextBuilder out(lua);
  int count = 0;
  size_t copied = 0;
  for (size_t from = 0; count < max_count && matcher.search(from, is_anchored); from = behind_match(matcher)) {
    out.add(subject.substr(copied, matcher.begin() - copied));
    add_replacement(lua, matcher, out);
    copied = matcher.end();
    ++count;
  }
  out.add(subject.substr(copied));
  out.push();
  lua_pushinteger(lua, count);
  return 2;
}

}  // namespace

void open_patterns(lua_State* lua) {
  lua_getglobal(lua, "string");
  set_functions(lua, {{"find", string_find},
                      {"match", string_match},
                      {"gmatch", string_gmatch},
                      {"gfind", string_gmatch},
                      {"gsub", string_gsub}});
  lua_pop(lua, 1);
}

}  // namespace mneme::script
