#include "core/script/library/cjson.h"
#include "core/script/library/table_shape.h"

namespace mneme::script {

namespace {

struct JsonEncoder {
  lua_State* lua;
  const JsonSettings& settings;
  TextBuilder& out;

  [[noreturn]] void refuse(int index, const char* reason) const {
    fail(lua, "Cannot serialise %s: %s", luaL_typename(lua, index), reason);
  }

  void add_escape(char byte) const {
    charge(cost::kLookup);
    out.add('\\');
    if (const size_t at = kJsonEscaped.find(byte); at != std::string_view::npos) return out.add(kJsonEscapes[at]);
    out.add("u00");
    for (const int digit : {byte / 16, byte % 16}) out.add("0123456789abcdef"[digit]);
  }

  void add_string(std::string_view text) const {
    charge(cost::of_scanning(text.size()));
    out.add('"');
    size_t copied = 0;
    for (size_t i = 0; i < text.size(); ++i) {
      const auto byte = static_cast<uint8_t>(text[i]);
      if (byte >= ' ' && byte != '"' && byte != '\\' && byte != '/' && byte != 127) continue;
      out.add(text.substr(copied, i - copied));
      add_escape(text[i]);
      copied = i + 1;
    }
    out.add(text.substr(copied));
    out.add('"');
  }

  void add_number(int index) const {
    const double number = lua_tonumber(lua, index);
    if (!std::isfinite(number)) {
      if (settings.encode_invalid_numbers == JsonSettings::kOff) refuse(index, "must not be NaN or Inf");
      if (settings.encode_invalid_numbers == JsonSettings::kNull) return out.add("null");
    }
    out.add(NumberText(number, settings.digits).view());
  }

  void add_key(int index) const {
    if (lua_type(lua, index) == LUA_TSTRING) return add_string(text_at(lua, index));
    if (lua_type(lua, index) != LUA_TNUMBER) refuse(index, "table key must be a number or string");
    out.add('"');
    add_number(index);
    out.add('"');
  }

  // Returns 0 if the table is encoded as an object.
  int array_length() const {
    const auto [keys, highest, has_other_keys] = shape_of_table(lua);
    if (has_other_keys || highest > INT32_MAX) return 0;
    if (settings.sparse_ratio == 0 || highest <= keys * settings.sparse_ratio || highest <= settings.sparse_safe) {
      return static_cast<int>(highest);
    }
    if (settings.sparse_as_object == JsonSettings::kOff) refuse(-1, "excessively sparse array");
    return 0;
  }

  void add_table(int depth) const {
    if (depth > std::min(settings.encode_depth, kMaxNesting) || lua_checkstack(lua, 4) == 0) {
      fail(lua, "Cannot serialise, excessive nesting (%d)", depth);
    }
    if (const int length = array_length(); length > 0) {
      for (int i = 0; i < length; ++i) {
        out.add(i == 0 ? '[' : ',');
        lua_rawgeti(lua, -1, i + 1);
        pop(depth);
      }
      return out.add(']');
    }
    out.add('{');
    lua_pushnil(lua);
    for (bool is_first = true; lua_next(lua, -2) != 0; is_first = false) {
      if (!is_first) out.add(',');
      add_key(-2);
      out.add(':');
      pop(depth);
    }
    out.add('}');
  }

  void pop(int depth) const {
    charge(cost::kValue);
    switch (lua_type(lua, -1)) {
      case LUA_TSTRING: add_string(text_at(lua, -1)); break;
      case LUA_TNUMBER: add_number(-1); break;
      case LUA_TBOOLEAN: out.add(lua_toboolean(lua, -1) != 0 ? "true" : "false"); break;
      case LUA_TTABLE: add_table(depth + 1); break;
      case LUA_TNIL:
      case LUA_TLIGHTUSERDATA: out.add("null"); break;
      default: refuse(-1, "type not supported");
    }
    lua_pop(lua, 1);
  }
};

}  // namespace

int cjson_encode(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  TextBuilder out(lua);
  lua_pushvalue(lua, 1);
  JsonEncoder{lua, upvalue_of<JsonSettings>(lua), out}.pop(0);
  out.push();
  return 1;
}

}  // namespace mneme::script
