// The parts of Lua's binary interface that its installed headers do not declare. 5.1.5 is the last release of Lua 5.1,
// so they no longer change.
#pragma once

#include <cstdint>
#include <lua5.1/lua.hpp>
#include <string_view>

static_assert(std::string_view(LUA_RELEASE) == "Lua 5.1.5" && sizeof(void*) == 8);

// Put after a function's declaration. Calls of `symbol` that leave one of Lua's source files then go to the declared
// function. For the rest of the program, `symbol` keeps its meaning. lua.cmake arranges this.
#define INTERCEPTS(symbol) asm("__wrap_" #symbol)

namespace mneme::script {
namespace abi {

// The bytes and a 0 follow. Equal strings are one object.
struct String {
  String* next;  // The next string in the same bucket.
  uint8_t type, color, keyword;
  uint32_t hash;
  size_t size;

  char* bytes() { return reinterpret_cast<char*>(this + 1); }
};

struct Value {
  union {
    String* string;
    double number;
  };
  int type;
};

struct Node {
  Value value, key;
  Node* next;  // The next node in the collision chain.
};

struct Table {
  void* next;
  uint8_t type, color, flags, log2_nodes;
  Table* metatable;
  Value* array;
  Node *nodes, *last_free;
  void* next_gray;
  int array_size;

  size_t node_count() const { return size_t{1} << log2_nodes; }
  size_t slots() const { return static_cast<size_t>(array_size) + node_count(); }
};

// The beginning of global_State.
struct Shared {
  String** buckets;
  uint32_t strings, bucket_count;
  lua_Alloc allocator;
  void* allocator_data;
  uint8_t white;  // the lowest two bits are the color of new objects
};

// The beginning of lua_State.
struct Thread {
  void* next;
  uint8_t type, color, status;
  Value *top, *base;
  Shared* shared;
};

inline Thread& thread_of(lua_State* lua) { return *reinterpret_cast<Thread*>(lua); }

}  // namespace abi

extern "C" {
void luaD_call(lua_State*, abi::Value* function, int results);
int luaD_precall(lua_State*, abi::Value* function, int results);
int luaD_poscall(lua_State*, abi::Value* first_result);
void luaD_throw(lua_State*, int status);
void* luaF_findupval(lua_State*, abi::Value* variable);
void luaG_runerror(lua_State*, const char* format, ...);
const abi::Value* luaH_get(abi::Table*, const abi::Value* key);
const abi::Value* luaH_getnum(abi::Table*, int key);
int luaH_getn(abi::Table*);
int luaH_next(lua_State*, abi::Table*, abi::Value* key);
abi::Value* luaH_set(lua_State*, abi::Table*, const abi::Value* key);
void* luaM_realloc_(lua_State*, void* block, size_t old_size, size_t new_size);
int luaO_str2d(const char* text, double* number);
void luaS_resize(lua_State*, int buckets);
}

}  // namespace mneme::script
