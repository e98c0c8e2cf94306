// The global functions and tables that scripts see. Each open_*() adds its part to a new state.
#pragma once

#include <string>
#include <vector>

#include "core/script/interpreter.h"
#include "core/script/library/replies.h"

namespace mneme::script {

// What the libraries keep outside Lua's heap. Each run begins with a new value.
struct RunState {
  Host* host = nullptr;
  uint64_t random = 0;   // the state of math.random
  Resp resp = Resp::k2;  // set by redis.setresp
  // Only while a library's code runs, which has no host: what it has registered, and a stack with these functions.
  std::vector<Function>* functions = nullptr;
  lua_State* callbacks = nullptr;
};

// The memory of redis.call. Only the capacity is used again after a call.
struct CallBuffers {
  std::vector<std::string_view> args;
  std::string reply, translated;
};

struct LibraryState {
  RunState run;
  CallBuffers buffers;
  Dialect dialect = Dialect::kRedis70;
  int digits = 0;  // of numbers in commands and replies; see NumberText
};

void open_standard(lua_State* lua, RunState& run);  // Lua's own, without access to the system; must come first
void open_patterns(lua_State* lua);                 // string.find, match, gmatch and gsub
void open_redis(lua_State* lua, LibraryState& state);
void open_server(lua_State* lua, RunState& run);  // what Dialect::kValkey adds
// As in Valkey, the code of a library sees only a part of the table `server`, and its functions see all globals. Call
// the first with that code on top of the stack, and the second when it has run.
void restrict_globals(lua_State* lua);
void release_globals(lua_State* lua);
void open_cjson(lua_State* lua);
void open_cmsgpack(lua_State* lua);
void open_struct(lua_State* lua);
void open_bit(lua_State* lua);

}  // namespace mneme::script
