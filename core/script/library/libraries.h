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
  // Set only while a library's code runs, which has no host: the registered functions, and a Lua stack with their
  // callbacks.
  std::vector<Function>* functions = nullptr;
  lua_State* callbacks = nullptr;
};

// Buffers for redis.call. They are kept between calls only to reuse their capacity.
struct CallBuffers {
  std::vector<std::string_view> args;
  std::string reply, translated;
};

struct LibraryState {
  RunState run;
  CallBuffers buffers;
  Dialect dialect = Dialect::kRedis70;
  int digits = 0;  // The precision of numbers in commands and replies; see NumberText.
};

// Lua's standard libraries, without access to the system. Call it first.
void open_standard(lua_State* lua, RunState& run);
void open_patterns(lua_State* lua);  // string.find, match, gmatch and gsub
void open_redis(lua_State* lua, LibraryState& state);
void open_server(lua_State* lua, RunState& run);  // The additions of Dialect::kValkey.
// As in Valkey, the code of a library sees only a part of the table `server`, and its functions see all globals. Call
// the first with that code on top of the stack, and the second when it has run.
void restrict_globals(lua_State* lua);
void release_globals(lua_State* lua);
void open_cjson(lua_State* lua);
void open_cmsgpack(lua_State* lua);
void open_struct(lua_State* lua);
void open_bit(lua_State* lua);

}  // namespace mneme::script
