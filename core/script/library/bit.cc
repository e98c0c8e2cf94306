// The table `bit`, with the interface of Lua BitOp: operations on 32 bits, with signed results.
#include <bit>
#include <functional>

#include "core/script/library/libraries.h"
#include "core/script/library/support.h"

namespace mneme::script {

namespace {

// The sum has the nearest integer in the low bits of its mantissa.
uint32_t bits_at(lua_State* lua, int index) {
  return static_cast<uint32_t>(std::bit_cast<uint64_t>(with_plain_nan(luaL_checknumber(lua, index) + 0x1.8p52)));
}

int push_bits(lua_State* lua, uint32_t bits) {
  lua_pushnumber(lua, static_cast<int32_t>(bits));
  return 1;
}

template <class Operation>
int fold_bits(lua_State* lua) {
  uint32_t bits = bits_at(lua, 1);
  for (int i = lua_gettop(lua); i > 1; --i) bits = Operation()(bits, bits_at(lua, i));
  return push_bits(lua, bits);
}

template <uint32_t (*kShift)(uint32_t, int)>
int shift_bits(lua_State* lua) {
  const uint32_t bits = bits_at(lua, 1);
  return push_bits(lua, kShift(bits, static_cast<int>(bits_at(lua, 2) % 32)));
}

uint32_t shift_left(uint32_t bits, int by) { return bits << by; }
uint32_t shift_right(uint32_t bits, int by) { return bits >> by; }
uint32_t shift_signed(uint32_t bits, int by) { return static_cast<uint32_t>(static_cast<int32_t>(bits) >> by); }
uint32_t rotate_left(uint32_t bits, int by) { return std::rotl(bits, by); }
uint32_t rotate_right(uint32_t bits, int by) { return std::rotr(bits, by); }

// A negative width asks for upper case.
int bit_tohex(lua_State* lua) {
  const uint32_t bits = bits_at(lua, 1);
  const int width = lua_isnone(lua, 2) ? 8 : std::clamp(static_cast<int32_t>(bits_at(lua, 2)), -8, 8);
  const std::string_view digits = width < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  TextBuilder hex(lua);
  for (int i = std::abs(width); i-- > 0;) hex.add(digits[bits >> (4 * i) & 15]);
  hex.push();
  return 1;
}

int bit_tobit(lua_State* lua) { return push_bits(lua, bits_at(lua, 1)); }
int bit_bnot(lua_State* lua) { return push_bits(lua, ~bits_at(lua, 1)); }
int bit_bswap(lua_State* lua) { return push_bits(lua, std::byteswap(bits_at(lua, 1))); }

}  // namespace

void open_bit(lua_State* lua) {
  lua_newtable(lua);
  set_functions(lua, {{"tobit", bit_tobit},
                      {"tohex", bit_tohex},
                      {"bnot", bit_bnot},
                      {"bswap", bit_bswap},
                      {"band", fold_bits<std::bit_and<>>},
                      {"bor", fold_bits<std::bit_or<>>},
                      {"bxor", fold_bits<std::bit_xor<>>},
                      {"lshift", shift_bits<shift_left>},
                      {"rshift", shift_bits<shift_right>},
                      {"arshift", shift_bits<shift_signed>},
                      {"rol", shift_bits<rotate_left>},
                      {"ror", shift_bits<rotate_right>}});
  lua_setglobal(lua, "bit");
}

}  // namespace mneme::script
