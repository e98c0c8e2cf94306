// Helpers for functions that scripts call. No type here has a destructor (vm/sandbox.h says why).
#pragma once

#include <algorithm>
#include <array>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "core/script/vm/numbers.h"
#include "core/script/vm/sandbox.h"

namespace mneme::script {

// Raises a Lua error that begins with the caller's line. `format` knows %s, %d and %c.
[[noreturn]] void fail(lua_State* lua, const char* format, auto... arguments) {
  luaL_error(lua, format, arguments...);
  std::unreachable();
}

inline void push_text(lua_State* lua, std::string_view text) { lua_pushlstring(lua, text.data(), text.size()); }
inline void push_size(lua_State* lua, size_t size) { lua_pushnumber(lua, static_cast<double>(size)); }

// The string or number at `index`; raises an error for other types. A 0 follows the bytes.
inline std::string_view text_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* bytes = luaL_checklstring(lua, index, &size);
  return {bytes, size};
}

inline std::string_view before_zero(std::string_view text) { return text.substr(0, text.find('\0')); }

// Sets fields of the table on top of the stack.
inline void set_text(lua_State* lua, const char* name, std::string_view text) {
  push_text(lua, text);
  lua_setfield(lua, -2, name);
}
inline void set_functions(lua_State* lua, std::initializer_list<luaL_Reg> functions, void* upvalue = nullptr) {
  for (const luaL_Reg& function : functions) {
    if (upvalue != nullptr) lua_pushlightuserdata(lua, upvalue);
    lua_pushcclosure(lua, function.func, upvalue != nullptr ? 1 : 0);
    lua_setfield(lua, -2, function.name);
  }
}

template <class T>
T& upvalue_of(lua_State* lua) {
  return *static_cast<T*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

// If the value on top of the stack is a table whose field `name` has `type`, pushes that field. Calls no metamethod.
inline bool push_field_if(lua_State* lua, std::string_view name, int type) {
  if (!lua_istable(lua, -1)) return false;
  push_text(lua, name);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

// Builds a string in Lua's heap. The constructor pushes one value, which must stay. Unlike with luaL_Buffer, the stack
// above that value is free for other use.
class TextBuilder {
 public:
  explicit TextBuilder(lua_State* lua) : lua_(lua), slot_(lua_gettop(lua) + 1) { lua_pushnil(lua); }
  TextBuilder(const TextBuilder&) = delete;
  TextBuilder& operator=(const TextBuilder&) = delete;

  void add(char byte) { *extend(1) = byte; }
  void add(std::string_view text) { text.copy(extend(text.size()), text.size()); }
  // Returns `bytes` new bytes at the end, which the caller must fill.
  char* extend(size_t bytes) {
    if (bytes > capacity_ - size_) grow(bytes);
    return data_ + std::exchange(size_, size_ + bytes);
  }
  void clear() { size_ = 0; }
  std::string_view view() const { return {data_, size_}; }
  void push() const { push_text(lua_, view()); }

 private:
  void grow(size_t bytes) {
    capacity_ = std::max(size_ + bytes + small_.size(), capacity_ + capacity_ / 2);
    auto* larger = static_cast<char*>(lua_newuserdata(lua_, capacity_));
    view().copy(larger, size_);
    data_ = larger;
    lua_replace(lua_, slot_);
  }

  lua_State* lua_;
  int slot_;
  std::array<char, 256> small_;
  char* data_ = small_.data();
  size_t size_ = 0;
  size_t capacity_ = small_.size();
};

}  // namespace mneme::script
