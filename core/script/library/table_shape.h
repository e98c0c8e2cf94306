// Tells arrays from maps, for cjson and cmsgpack.
#pragma once

#include "core/script/library/support.h"

namespace mneme::script {

struct TableShape {
  int64_t keys = 0;
  int64_t highest = 0;  // The greatest key that is a positive integer.
  bool has_other_keys = false;
};

// Examines the table on top of the stack.
inline TableShape shape_of_table(lua_State* lua) {
  TableShape shape;
  for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
    ++shape.keys;
    const double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
    if (key >= 1 && is_int64(key)) {
      shape.highest = std::max(shape.highest, to_int64(key));
    } else {
      shape.has_other_keys = true;
    }
  }
  return shape;
}

}  // namespace mneme::script
