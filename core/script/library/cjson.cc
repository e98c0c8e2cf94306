#include "core/script/library/cjson.h"

#include <new>

#include "core/script/library/libraries.h"

namespace mneme::script {

namespace {

// Checks the arguments of a settings function such as cjson.encode_max_depth, which changes the settings for which it
// has an argument, and returns the values of all.
JsonSettings& settings_for(lua_State* lua, int arguments) {
  luaL_argcheck(lua, lua_gettop(lua) <= arguments, arguments + 1, "found too many arguments");
  lua_settop(lua, arguments);
  return upvalue_of<JsonSettings>(lua);
}

void update_integer(lua_State* lua, int index, int& setting, int min_value, int max_value) {
  const int value = luaL_optint(lua, index, setting);
  if (value < min_value || value > max_value) {
    luaL_argerror(lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", min_value, max_value));
  }
  setting = value;
  lua_pushinteger(lua, value);
}

void update_switch(lua_State* lua, int& setting, bool allows_null) {
  const std::array<const char*, 4> names{"off", "on", allows_null ? "null" : nullptr};
  setting = lua_isboolean(lua, 1) ? lua_toboolean(lua, 1) : luaL_checkoption(lua, 1, names[setting], names.data());
  return setting == JsonSettings::kNull ? push_text(lua, "null") : lua_pushboolean(lua, setting);
}

template <int JsonSettings::* kSetting, int kMax = INT32_MAX>
int integer_setting(lua_State* lua) {
  update_integer(lua, 1, settings_for(lua, 1).*kSetting, 1, kMax);
  return 1;
}

template <int JsonSettings::* kSetting, bool kAllowsNull = false>
int switch_setting(lua_State* lua) {
  update_switch(lua, settings_for(lua, 1).*kSetting, kAllowsNull);
  return 1;
}

int sparse_settings(lua_State* lua) {
  JsonSettings& settings = settings_for(lua, 3);
  update_switch(lua, settings.sparse_as_object, false);
  update_integer(lua, 2, settings.sparse_ratio, 0, INT32_MAX);
  update_integer(lua, 3, settings.sparse_safe, 0, INT32_MAX);
  return 3;
}

int cjson_new(lua_State* lua) {
  static constexpr luaL_Reg kFunctions[] = {
      {"encode", cjson_encode},
      {"decode", cjson_decode},
      {"new", cjson_new},
      {"encode_sparse_array", sparse_settings},
      {"encode_max_depth", integer_setting<&JsonSettings::encode_depth>},
      {"decode_max_depth", integer_setting<&JsonSettings::decode_depth>},
      {"encode_number_precision", integer_setting<&JsonSettings::digits, NumberText::kLuaDigits>},
      {"encode_keep_buffer", switch_setting<&JsonSettings::keep_buffer>},
      {"encode_invalid_numbers", switch_setting<&JsonSettings::encode_invalid_numbers, true>},
      {"decode_invalid_numbers", switch_setting<&JsonSettings::decode_invalid_numbers>},
      {nullptr, nullptr}};
  lua_newtable(lua);
  new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings;
  luaL_openlib(lua, nullptr, kFunctions, 1);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  set_text(lua, "_NAME", "cjson");
  set_text(lua, "_VERSION", "2.1.0");
  return 1;
}

}  // namespace

void open_cjson(lua_State* lua) {
  cjson_new(lua);
  lua_setglobal(lua, "cjson");
}

}  // namespace mneme::script
