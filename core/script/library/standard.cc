// Lua's base, coroutine, string, table and math libraries. Functions that reach the system, have no bound, or differ
// in Redis are removed or replaced.
#include "core/script/library/libraries.h"
#include "core/script/library/support.h"

namespace mneme::script {

namespace {

int refuse_unknown_global(lua_State* lua) {
  if (lua_isstring(lua, 2) == 0) fail(lua, "Second argument to luaProtectedTableError must be a string or number");
  fail(lua, "Script attempted to access nonexistent global variable '%s'", lua_tostring(lua, 2));
}

// As in Redis, the error of a command arrives as a string, although redis.call raises a table.
int base_pcall(lua_State* lua) {
  luaL_checkany(lua, 1);
  charge(cost::kCall + cost::of_moving(static_cast<uint64_t>(lua_gettop(lua))));
  const bool ok = lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) == 0;
  if (!ok && push_field_if(lua, "err", LUA_TSTRING)) lua_remove(lua, -2);
  luaL_checkstack(lua, 1, "too many results");
  lua_pushboolean(lua, ok ? 1 : 0);
  lua_insert(lua, 1);
  return lua_gettop(lua);
}

// Replaces Lua's unpack, which overflows an int (CVE-2025-46817).
int base_unpack(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int first = luaL_optint(lua, 2, 1);
  const int last = lua_isnoneornil(lua, 3) ? static_cast<int>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  const auto count = static_cast<int>(std::clamp<int64_t>(int64_t{last} - first + 1, 0, LUAI_MAXCSTACK + 1));
  if (lua_checkstack(lua, count) == 0) fail(lua, "too many results to unpack");
  for (int i = 0; i < count; ++i) lua_rawgeti(lua, 1, first + i);
  return count;
}

int nil_and_error(lua_State* lua) {
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

int base_loadstring(lua_State* lua) {
  const std::string_view source = text_at(lua, 1);
  return Sandbox::current().load(lua, source, luaL_optstring(lua, 2, lua_tostring(lua, 1))) ? 1 : nil_and_error(lua);
}

// Reads all chunks first, so no script runs inside the parser.
int base_load(lua_State* lua) {
  const char* name = luaL_optstring(lua, 2, "=(load)");
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  TextBuilder source(lua);
  while (true) {
    charge(cost::kCall);
    lua_pushvalue(lua, 1);
    if (lua_pcall(lua, 0, 1, 0) != 0) return nil_and_error(lua);
    if (lua_isnil(lua, -1)) break;
    if (lua_isstring(lua, -1) == 0) {
      push_text(lua, "reader function must return a string");
      return nil_and_error(lua);
    }
    if (text_at(lua, -1).empty()) break;
    source.add(text_at(lua, -1));
    lua_pop(lua, 1);
  }
  return Sandbox::current().load(lua, source.view(), name) ? 1 : nil_and_error(lua);
}

// The sandbox schedules collections, so the options that tune the collector do nothing.
int base_collectgarbage(lua_State* lua) {
  static constexpr std::array<const char*, 8> kOptions{"collect", "step",     "count",     "stop",
                                                       "restart", "setpause", "setstepmul"};
  const std::string_view option = kOptions[luaL_checkoption(lua, 1, "collect", kOptions.data())];
  if (option == "collect" || option == "step") Sandbox::current().collect_garbage(lua);
  if (option == "step") {
    lua_pushboolean(lua, 1);
  } else if (option == "count") {
    lua_pushnumber(lua, lua_gc(lua, LUA_GCCOUNT, 0) + lua_gc(lua, LUA_GCCOUNTB, 0) / 1024.0);
  } else {
    lua_pushnumber(lua, option.starts_with("set") ? LUAI_GCPAUSE : 0);
  }
  return 1;
}

int string_rep(lua_State* lua) {
  const std::string_view repeated = text_at(lua, 1);
  const size_t size =
      repeated.size() * static_cast<size_t>(std::clamp<int64_t>(luaL_checkinteger(lua, 2), 0, INT32_MAX));
  TextBuilder text(lua);
  char* out = text.extend(size);
  for (size_t done = repeated.copy(out, size); done < size; done *= 2) {
    std::copy_n(out, std::min(done, size - done), out + done);
  }
  text.push();
  return 1;
}

// fmod() is exact, but may take a step for each bit of the quotient.
int math_fmod(lua_State* lua) {
  const double dividend = luaL_checknumber(lua, 1);
  const double divisor = luaL_checknumber(lua, 2);
  charge(std::abs(dividend / divisor) < 0x1p64 ? cost::kValue : cost::kTranscendental);
  lua_pushnumber(lua, std::fmod(dividend, divisor));
  return 1;
}

// The generator is lrand48() of POSIX, so a script that sets a seed gets the same numbers as in Redis.
int math_random(lua_State* lua) {
  uint64_t& state = upvalue_of<RunState>(lua).random;
  state = (state * 0x5deece66d + 0xb) % (uint64_t{1} << 48);
  const double fraction = static_cast<double>((state >> 17) % INT32_MAX) / INT32_MAX;
  const int bounds = lua_gettop(lua);
  if (bounds > 2) fail(lua, "wrong number of arguments");
  if (bounds == 0) {
    lua_pushnumber(lua, fraction);
    return 1;
  }
  const double low = bounds == 2 ? luaL_checkint(lua, 1) : 1;
  const double high = luaL_checkint(lua, bounds);
  luaL_argcheck(lua, low <= high, bounds, "interval is empty");
  lua_pushnumber(lua, low + static_cast<double>(to_int64(fraction * (high - low + 1))));
  return 1;
}

int math_randomseed(lua_State* lua) {
  upvalue_of<RunState>(lua).random = uint64_t{static_cast<uint32_t>(luaL_checkinteger(lua, 1))} << 16 | 0x330e;
  return 0;
}

int scan_and_forward(lua_State* lua) {
  if (lua_type(lua, 1) == LUA_TSTRING) charge(cost::of_scanning(lua_objlen(lua, 1)));
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

// Lets a function of the table on top of the stack pay for reading its first argument.
void charge_for_first_argument(lua_State* lua, const char* name) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, scan_and_forward, 1);
  lua_setfield(lua, -2, name);
}

}  // namespace

void open_standard(lua_State* lua, RunState& run) {
  for (const lua_CFunction open : {luaopen_base, luaopen_table, luaopen_string, luaopen_math}) {
    lua_pushcfunction(lua, open);
    lua_call(lua, 0, 0);
  }
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  // newproxy is the only way to a finalizer, in which Lua counts no instructions.
  for (const char* name : {"dofile", "loadfile", "print", "getfenv", "setfenv", "newproxy"}) {
    lua_pushnil(lua);
    lua_setfield(lua, -2, name);
  }
  set_functions(lua, {{"pcall", base_pcall},
                      {"unpack", base_unpack},
                      {"loadstring", base_loadstring},
                      {"load", base_load},
                      {"collectgarbage", base_collectgarbage}});
  charge_for_first_argument(lua, "tonumber");
  lua_newtable(lua);
  set_functions(lua, {{"__index", refuse_unknown_global}});
  lua_setmetatable(lua, -2);

  lua_getglobal(lua, "string");
  set_functions(lua, {{"rep", string_rep}});
  for (const char* name : {"format", "lower", "reverse", "upper"}) charge_for_first_argument(lua, name);
  lua_getglobal(lua, "math");
  set_functions(lua, {{"fmod", math_fmod}, {"mod", math_fmod}});
  set_functions(lua, {{"random", math_random}, {"randomseed", math_randomseed}}, &run);
  lua_pop(lua, 3);
}

}  // namespace mneme::script
