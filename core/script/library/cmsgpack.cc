// The table `cmsgpack`: MessagePack without the types bin and ext, as in Redis.
#include "core/script/library/binary.h"
#include "core/script/library/libraries.h"
#include "core/script/library/table_shape.h"

namespace mneme::script {

namespace {

// The first byte of a value. The wider forms of a type follow its narrowest one, each with twice the bytes.
enum PackTag : uint8_t {
  kFixMap = 0x80,
  kFixArray = 0x90,
  kFixString = 0xa0,
  kNil = 0xc0,
  kFalse = 0xc2,
  kTrue = 0xc3,
  kFloat32 = 0xca,
  kFloat64 = 0xcb,
  kUint8 = 0xcc,
  kInt8 = 0xd0,
  kFixExt = 0xd4,
  kString8 = 0xd9,
  kArray16 = 0xdc,
  kMap16 = 0xde,
  kFixNegative = 0xe0,
};

struct Packer {
  static constexpr int kMaxDepth = 16;  // deeper tables become nil, which also ends cycles
  lua_State* lua;
  TextBuilder& out;

  void add_tag(uint64_t tag) const { out.add(static_cast<char>(tag)); }

  // Uses the first form, from `tag` with `size` bytes on, that has room for `magnitude`.
  void add_narrowest(uint64_t tag, size_t size, uint64_t value, uint64_t magnitude) const {
    for (; size < 8 && magnitude >> (8 * size) != 0; size *= 2) ++tag;
    add_tag(tag);
    add_unsigned(out, value, size, std::endian::big);
  }

  void add_number(double number) const {
    if (!is_int64(number)) {
      const bool is_float = static_cast<float>(number) == number;
      add_tag(is_float ? kFloat32 : kFloat64);
      return add_real(out, number, is_float ? 4 : 8, std::endian::big);
    }
    const auto bits = static_cast<uint64_t>(to_int64(number));
    if (number >= -32 && number < 128) return add_tag(bits);
    return number > 0 ? add_narrowest(kUint8, 1, bits, bits) : add_narrowest(kInt8, 1, bits, ~bits << 1);
  }

  void add_string(std::string_view text) const {
    if (text.size() < 32) {
      add_tag(kFixString + text.size());
    } else {
      add_narrowest(kString8, 1, text.size(), text.size());
    }
    out.add(text);
  }

  void add_count(PackTag fixed, PackTag wide, uint64_t count) const {
    return count < 16 ? add_tag(fixed + count) : add_narrowest(wide, 2, count, count);
  }

  void add_table(int depth) const {
    if (depth == kMaxDepth) return add_tag(kNil);
    luaL_checkstack(lua, 4, "cmsgpack.pack");
    const TableShape shape = shape_of_table(lua);
    if (!shape.has_other_keys && shape.highest == shape.keys) {
      add_count(kFixArray, kArray16, shape.keys);
      for (int i = 1; i <= shape.keys; ++i) {
        lua_rawgeti(lua, -1, i);
        pop(depth + 1);
      }
      return;
    }
    add_count(kFixMap, kMap16, shape.keys);
    for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
      lua_pushvalue(lua, -2);
      pop(depth + 1);
      pop(depth + 1);
    }
  }

  void pop(int depth) const {
    charge(cost::kValue);
    switch (lua_type(lua, -1)) {
      case LUA_TSTRING: add_string(text_at(lua, -1)); break;
      case LUA_TNUMBER: add_number(lua_tonumber(lua, -1)); break;
      case LUA_TBOOLEAN: add_tag(lua_toboolean(lua, -1) != 0 ? kTrue : kFalse); break;
      case LUA_TTABLE: add_table(depth); break;
      default: add_tag(kNil);
    }
    lua_pop(lua, 1);
  }
};

struct Unpacker {
  lua_State* lua;
  std::string_view rest;

  std::string_view take(size_t size) {
    if (size > rest.size()) fail(lua, "Missing bytes in input.");
    return std::exchange(rest, rest.substr(size)).substr(0, size);
  }
  uint64_t take_unsigned(size_t size) { return read_unsigned(take(size), std::endian::big); }

  void push_table(bool is_map, uint64_t count, int depth) {
    if (depth == kMaxNesting) fail(lua, "Input is nested deeper than %d.", kMaxNesting);
    lua_newtable(lua);
    for (uint64_t i = 1; i <= count; ++i) {
      if (is_map) {
        push(depth + 1);
      } else {
        push_size(lua, i);
      }
      push(depth + 1);
      lua_rawset(lua, -3);
    }
  }

  void push(int depth) {
    charge(cost::kValue);
    luaL_checkstack(lua, 2, "too many return values at once; use unpack_one or unpack_limit instead.");
    const uint64_t tag = take_unsigned(1);
    const auto width = [tag](PackTag narrowest, size_t size) { return size << (tag - narrowest); };
    if (tag < kFixMap || tag >= kFixNegative) return lua_pushnumber(lua, static_cast<int8_t>(tag));
    if (tag < kFixString) return push_table(tag < kFixArray, tag % 16, depth);
    if (tag < kNil) return push_text(lua, take(tag - kFixString));
    if (tag == kNil) return lua_pushnil(lua);
    if (tag == kFalse || tag == kTrue) return lua_pushboolean(lua, tag == kTrue ? 1 : 0);
    if (tag >= kMap16) return push_table(true, take_unsigned(width(kMap16, 2)), depth);
    if (tag >= kArray16) return push_table(false, take_unsigned(width(kArray16, 2)), depth);
    if (tag >= kString8) return push_text(lua, take(take_unsigned(width(kString8, 1))));
    if (tag >= kFixExt || tag < kFloat32) fail(lua, "Bad data format in input.");
    if (tag >= kInt8) return lua_pushinteger(lua, read_signed(take(width(kInt8, 1)), std::endian::big));
    if (tag >= kUint8) return lua_pushinteger(lua, static_cast<int64_t>(take_unsigned(width(kUint8, 1))));
    lua_pushnumber(lua, read_real(take(width(kFloat32, 4)), std::endian::big));
  }
};

int cmsgpack_pack(lua_State* lua) {
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
  TextBuilder out(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    Packer{lua, out}.pop(0);
  }
  out.push();
  return 1;
}

// Returns to Lua the offset after the values (-1 at the end of the input), and then the values. If `limit` and `offset`
// are both 0, unpacks all values and returns no offset.
int unpack_values(lua_State* lua, int limit, int offset) {
  const std::string_view input = text_at(lua, 1);
  const auto size = static_cast<int>(input.size());
  if (offset < 0 || limit < 0) fail(lua, "Invalid request to unpack with offset of %d and limit of %d.", offset, size);
  if (offset > size) fail(lua, "Start offset %d greater than input length %d.", offset, size);
  const bool takes_all = limit == 0 && offset == 0;
  Unpacker unpacker{lua, input.substr(offset)};
  int count = 0;
  for (; !unpacker.rest.empty() && (takes_all || count < limit); ++count) unpacker.push(0);
  if (takes_all) return count;
  lua_pushinteger(lua, unpacker.rest.empty() ? -1 : unpacker.rest.data() - input.data());
  lua_insert(lua, -count - 1);
  return count + 1;
}

int cmsgpack_unpack(lua_State* lua) { return unpack_values(lua, 0, 0); }
int cmsgpack_unpack_one(lua_State* lua) { return unpack_values(lua, 1, luaL_optint(lua, 2, 0)); }
int cmsgpack_unpack_limit(lua_State* lua) {
  const int limit = luaL_checkint(lua, 2);
  return unpack_values(lua, limit, luaL_optint(lua, 3, 0));
}

}  // namespace

void open_cmsgpack(lua_State* lua) {
  lua_newtable(lua);
  set_functions(lua, {{"pack", cmsgpack_pack},
                      {"unpack", cmsgpack_unpack},
                      {"unpack_one", cmsgpack_unpack_one},
                      {"unpack_limit", cmsgpack_unpack_limit}});
  set_text(lua, "_NAME", "cmsgpack");
  set_text(lua, "_VERSION", "lua-cmsgpack 0.4.0");
  lua_setglobal(lua, "cmsgpack");
}

}  // namespace mneme::script
