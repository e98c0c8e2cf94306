#include "core/script/library/replies.h"

#include "core/base/check.h"
#include "core/base/text.h"
#include "core/protocol/reply.h"
#include "core/protocol/reply_reader.h"
#include "core/protocol/resp.h"
#include "core/script/library/support.h"

namespace mneme::script {

namespace {

constexpr int kSlotsPerLevel = 8;  // The slots of Lua's stack that one level of nesting needs.
constexpr size_t kMaxResultDepth = protocol::kMaxReplyDepth - 1;  // EXEC adds a level
constexpr size_t kMaxLineText = limits::kMaxInlineBytes - 1;

std::string_view without_line_end(std::string_view text) { return text.substr(0, text.find_last_not_of("\r\n") + 1); }

void append_as_line(std::string& out, std::string_view text) {
  for (const char byte : text) out += byte == '\r' || byte == '\n' ? ' ' : byte;
  out += "\r\n";
}

// Replaces the value on top of the stack by {name = value}.
void wrap_in_table(lua_State* lua, const char* name) {
  lua_createtable(lua, 0, 1);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, name);
}

// Reads well-formed RESP2 or RESP3.
struct ReplyToLua {
  lua_State* lua;
  Resp resp;
  std::string_view rest;

  std::string_view take(size_t size) {
    const std::string_view taken = rest.substr(0, size);
    rest = rest.substr(size + 2);
    return taken;
  }

  void push() {
    charge(cost::kValue);
    const char type = rest[0];
    const std::string_view text = take(rest.find('\r')).substr(1);
    std::string_view digits = text;
    const int64_t number = take_whole_number<int64_t>(digits).value_or(0);
    if (type == '_' || ((type == '$' || type == '*') && number < 0)) {
      return resp == Resp::k2 ? lua_pushboolean(lua, 0) : lua_pushnil(lua);
    }
    switch (type) {
      case ':': return lua_pushnumber(lua, static_cast<double>(number));
      case '$': return push_text(lua, take(number));
      case '#': return lua_pushboolean(lua, text == "t" ? 1 : 0);
      case '+': return push_wrapped("ok", text);
      case '(': return push_wrapped("big_number", text);
      case '-': return push_error_table(lua, text);
      case '!': return push_error_table(lua, take(number));
      case ',': return push_double(text);
      case '=': return push_verbatim(take(number));
      default: return push_aggregate(type, static_cast<int>(number));
    }
  }

  void push_wrapped(const char* name, std::string_view text) const {
    push_text(lua, text);
    wrap_in_table(lua, name);
  }

  void push_double(std::string_view text) const {
    push_text(lua, text);
    lua_pushnumber(lua, lua_tonumber(lua, -1));
    lua_remove(lua, -2);
    wrap_in_table(lua, "double");
  }

  void push_verbatim(std::string_view blob) const {
    push_wrapped("string", blob.substr(4));
    set_text(lua, "format", blob.substr(0, 3));
    wrap_in_table(lua, "verbatim_string");
  }

  void push_aggregate(char type, int count) {
    luaL_checkstack(lua, kSlotsPerLevel, "reply");
    const bool is_array = type != '%' && type != '~';
    lua_createtable(lua, is_array ? count : 0, 0);
    for (int i = 1; i <= count; ++i) {
      if (is_array) lua_pushinteger(lua, i);
      push();
      if (type == '%') push();
      if (type == '~') lua_pushboolean(lua, 1);
      lua_rawset(lua, -3);
    }
    if (!is_array) wrap_in_table(lua, type == '%' ? "map" : "set");
  }
};

// Each put_*() converts the value on top of the stack, and may leave more values there.
struct LuaToReply {
  lua_State* lua;
  Resp resp;
  int digits;
  std::string& out;
  size_t begin = out.size();

  void pop(size_t depth) {
    const int top = lua_gettop(lua);
    charge(cost::kValue);
    switch (lua_type(lua, top)) {
      case LUA_TSTRING: protocol::put_bulk(out, top_text()); break;
      case LUA_TNUMBER: protocol::put_integer(out, to_int64(lua_tonumber(lua, top))); break;
      case LUA_TBOOLEAN: put_boolean(lua_toboolean(lua, top) != 0); break;
      case LUA_TTABLE: put_table(depth); break;
      default: protocol::put_null(out);
    }
    require_room(0);
    lua_settop(lua, top - 1);
  }

  void require_room(size_t bytes) const {
    if (out.size() - begin + bytes > Sandbox::current().allowed().result_bytes)
      Sandbox::current().stop(Stop::kResultTooLarge);
  }

  std::string_view top_text() const {
    const std::string_view text = text_at(lua, -1);
    require_room(text.size());
    charge(cost::of_copying(text.size()));
    return text;
  }

  void put_boolean(bool value) const {
    if (resp == Resp::k3) return put_line(out, '#', value ? "t" : "f");
    return value ? protocol::put_integer(out, 1) : protocol::put_null(out);
  }

  void put_table(size_t depth) {
    CHECK(lua_checkstack(lua, kSlotsPerLevel) != 0);
    if (push_field_if(lua, "err", LUA_TSTRING)) return put_line(out, '-', before_zero(top_text()));
    if (push_field_if(lua, "ok", LUA_TSTRING)) return put_line(out, '+', before_zero(top_text()));
    if (push_field_if(lua, "double", LUA_TNUMBER)) {
      return put_line(out, ',', NumberText(lua_tonumber(lua, -1), digits).view());
    }
    if (push_field_if(lua, "big_number", LUA_TSTRING)) return put_big_number();
    if (put_verbatim()) return;
    if (depth == kMaxResultDepth) return protocol::put_error(out, "ERR reached lua stack limit");
    if (push_field_if(lua, "map", LUA_TTABLE)) return put_keys('%', depth + 1);
    if (push_field_if(lua, "set", LUA_TTABLE)) return put_keys('~', depth + 1);
    put_array(depth + 1);
  }

  // Other nodes refuse a big number that is not numeric, so such a text becomes a bulk string, as it does in RESP2.
  void put_big_number() const {
    const std::string_view text = top_text();
    const std::string_view digits = text.substr(text.starts_with('-') || text.starts_with('+') ? 1 : 0);
    if (!digits.empty() && text.size() <= kMaxLineText && std::ranges::all_of(digits, is_digit)) {
      return put_line(out, '(', text);
    }
    protocol::put_header(out, '$', static_cast<int64_t>(text.size()));
    append_as_line(out, text);
  }

  bool put_verbatim() const {
    const int top = lua_gettop(lua);
    if (push_field_if(lua, "verbatim_string", LUA_TTABLE) && push_field_if(lua, "format", LUA_TSTRING)) {
      std::array format{' ', ' ', ' '};
      before_zero(top_text()).copy(format.data(), format.size());
      lua_pop(lua, 1);
      if (push_field_if(lua, "string", LUA_TSTRING)) {
        protocol::put_verbatim(out, {format.data(), format.size()}, top_text());
        return true;
      }
    }
    lua_settop(lua, top);
    return false;
  }

  // The header is inserted afterwards, because a garbage collection may remove entries from a weak table at any time.
  void insert_header(size_t at, char type, int count) const {
    charge(cost::of_copying(out.size() - at));
    std::string header;
    protocol::put_header(header, type, count);
    out.insert(at, header);
  }

  void put_keys(char type, size_t depth) {
    const size_t at = out.size();
    const int table = lua_gettop(lua);
    int count = 0;
    for (lua_pushnil(lua); lua_next(lua, table) != 0; ++count) {
      lua_pushvalue(lua, -2);
      pop(depth);
      if (type == '%') pop(depth);
      lua_settop(lua, table + 1);
    }
    insert_header(at, type, count);
  }

  void put_array(size_t depth) {
    const size_t at = out.size();
    int count = 0;
    for (lua_rawgeti(lua, -1, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, -1, count + 1)) {
      pop(depth);
      ++count;
    }
    insert_header(at, '*', count);
  }
};

}  // namespace

void push_reply(lua_State* lua, std::string_view reply, Resp resp, std::string& scratch) {
  CHECK(!reply.empty());
  if (!std::string_view(":$+-_").contains(reply[0])) {
    scratch.clear();
    (resp == Resp::k2 ? protocol::downgrade : protocol::to_resp3)(reply, scratch);
    reply = scratch;
  }
  ReplyToLua{lua, resp, reply}.push();
}

void push_error_table(lua_State* lua, std::string_view text) {
  charge(cost::of_scanning(text.size()));
  push_text(lua, text.contains(' ') ? "" : "ERR ");
  push_text(lua, without_line_end(text));
  lua_concat(lua, 2);
  wrap_in_table(lua, "err");
}

void pop_reply(lua_State* lua, Resp resp, int digits, std::string& out) { LuaToReply{lua, resp, digits, out}.pop(0); }

void put_line(std::string& out, char type, std::string_view text) {
  out += type;
  text = text.substr(0, kMaxLineText);
  append_as_line(out, type == '-' ? without_line_end(text) : text);
}

}  // namespace mneme::script
