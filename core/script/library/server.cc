// What Valkey has added: the name `server` for the table `redis`, os.clock, and the globals of a library's code.
#include <algorithm>
#include <cstring>

#include "core/base/text.h"
#include "core/script/library/libraries.h"
#include "core/script/library/replies.h"
#include "core/script/library/support.h"
#include "core/script/shebang.h"

namespace mneme::script {

namespace {

constexpr size_t kMaxFunctionsOfLibrary = 1024;
constexpr size_t kMaxFunctionTextBytes = 4096;  // The limit for a function's name, and for its description.

// The places of the arguments on the stack, whichever way they were given.
enum Registered : uint8_t { kNameAt = 1, kCallbackAt, kDescriptionAt, kFlagsAt };

// Replaces the only argument, a table, by its four fields.
void spread_named_arguments(lua_State* lua) {
  struct Named {
    const char* name;
    int type;
    const char* rule;
  };
  static constexpr Named kNamed[] = {
      {"function_name", LUA_TSTRING, "given to server.register_function must be a string"},
      {"callback", LUA_TFUNCTION, "given to server.register_function must be a function"},
      {"description", LUA_TSTRING, "given to server.register_function must be a string"},
      {"flags", LUA_TTABLE, "to server.register_function must be a table representing function flags"}};
  if (!lua_istable(lua, 1))
    fail(lua,
         "calling server.register_function with a single argument is only applicable to Lua table (representing named "
         "arguments).");
  lua_settop(lua, 1 + kFlagsAt);
  for (lua_pushnil(lua); lua_next(lua, 1) != 0;) {
    const std::string_view key = lua_type(lua, -2) == LUA_TSTRING ? text_at(lua, -2) : "";
    const Named* named =
        std::ranges::find_if(kNamed, [&](const Named& one) { return equals_ignoring_case(key, one.name); });
    if (named == std::end(kNamed)) fail(lua, "unknown argument given to server.register_function");
    if (lua_type(lua, -1) != named->type) fail(lua, "%s argument %s", named->name, named->rule);
    lua_replace(lua, 2 + static_cast<int>(named - kNamed));
  }
  lua_remove(lua, 1);
  if (lua_isnil(lua, kNameAt)) fail(lua, "server.register_function must get a function name argument");
  if (lua_isnil(lua, kCallbackAt)) fail(lua, "server.register_function must get a callback argument");
}

uint8_t read_function_flags(lua_State* lua) {
  uint8_t flags = 0;
  for (int i = 1; lua_istable(lua, kFlagsAt); ++i) {
    charge(cost::kValue);
    lua_rawgeti(lua, kFlagsAt, i);
    if (lua_isnil(lua, -1)) break;
    const auto* known =
        std::ranges::find(Function::kFlagNames, lua_type(lua, -1) == LUA_TSTRING ? text_at(lua, -1) : "");
    if (known == Function::kFlagNames.end()) fail(lua, "unknown flag given");
    flags |= 1U << (known - Function::kFlagNames.begin());
    lua_pop(lua, 1);
  }
  return flags;
}

int register_function(lua_State* lua) {
  const RunState& run = upvalue_of<RunState>(lua);
  if (run.functions == nullptr) fail(lua, "server.register_function can only be called on FUNCTION LOAD command");
  if (lua_gettop(lua) != 1 && lua_gettop(lua) != 2) fail(lua, "wrong number of arguments to server.register_function");
  if (lua_gettop(lua) == 1) spread_named_arguments(lua);
  lua_settop(lua, kFlagsAt);
  if (lua_isstring(lua, kNameAt) == 0) fail(lua, "first argument to server.register_function must be a string");
  if (!lua_isfunction(lua, kCallbackAt)) fail(lua, "second argument to server.register_function must be a function");
  const std::string_view name = text_at(lua, kNameAt);
  const auto description = lua_isnil(lua, kDescriptionAt) ? std::nullopt : std::optional(text_at(lua, kDescriptionAt));
  const uint8_t flags = read_function_flags(lua);
  if (std::max(name.size(), description.value_or("").size()) > kMaxFunctionTextBytes)
    fail(lua, "a function's name or description exceeds %d bytes", static_cast<int>(kMaxFunctionTextBytes));
  if (!is_valid_name(name)) fail(lua, "Function%s", std::strchr(kInvalidName, ' '));
  charge(run.functions->size() * cost::of_scanning(name.size()));
  if (std::ranges::any_of(*run.functions, [&](const Function& one) { return equals_ignoring_case(one.name, name); }))
    fail(lua, "Function already exists in the library");
  if (run.functions->size() == kMaxFunctionsOfLibrary || lua_checkstack(run.callbacks, 2) == 0)
    fail(lua, "a library exceeds %d functions", static_cast<int>(kMaxFunctionsOfLibrary));
  lua_pushvalue(lua, kCallbackAt);
  lua_xmove(lua, run.callbacks, 1);
  run.functions->push_back({std::string(name), std::optional<std::string>(description), flags});
  return 0;
}

// Writes nothing, like redis.log.
int server_log(lua_State* lua) {
  const char* error = lua_gettop(lua) < 2         ? "ERR server.log() requires two arguments or more."
                      : lua_isnumber(lua, 1) == 0 ? "ERR First argument must be a number (log level)."
                      : static_cast<uint64_t>(to_int64(lua_tonumber(lua, 1))) > 3 ? "ERR Invalid log level."
                                                                                  : nullptr;
  if (error == nullptr) return 0;
  push_error_table(lua, error);
  return lua_error(lua);
}

// Changes nothing, like redis.set_repl.
int server_set_repl(lua_State* lua) {
  if (lua_gettop(lua) == 1 && static_cast<uint64_t>(to_int64(lua_tonumber(lua, 1))) <= 3) return 0;
  push_error_table(lua, lua_gettop(lua) != 1
                            ? "ERR server.set_repl() requires one argument."
                            : "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  return lua_error(lua);
}

// Replicas must agree, so this clock counts work, at about the speed of a slow machine.
int os_clock(lua_State* lua) {
  constexpr double kWorkPerSecond = 5e7;
  const uint64_t left = std::min(Sandbox::current().work_left(), Interpreter::kDefaultWork);
  lua_pushnumber(
      lua, static_cast<double>(Interpreter::kDefaultWork - left + Sandbox::current().renewed_work()) / kWorkPerSecond);
  return 1;
}

constexpr const char* kLoadingGlobals = "globals while loading";  // in Lua's registry

// Pushes a table in which unknown names are errors, as among the globals.
void push_strict_table(lua_State* lua) {
  lua_newtable(lua);
  lua_getmetatable(lua, LUA_GLOBALSINDEX);
  lua_setmetatable(lua, -2);
}

// Pops a table, to which the metatable below it then forwards all reads and writes.
void forward_to(lua_State* lua) {
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "__index");
  lua_setfield(lua, -2, "__newindex");
}

}  // namespace

void open_server(lua_State* lua, RunState& run) {
  lua_getglobal(lua, "redis");
  set_functions(lua, {{"log", server_log}, {"set_repl", server_set_repl}});
  set_text(lua, "SERVER_NAME", "mneme");
  set_text(lua, "REDIS_VERSION", "7.2.4");
  lua_pushinteger(lua, 0x070204);
  lua_setfield(lua, -2, "REDIS_VERSION_NUM");

  push_strict_table(lua);
  push_strict_table(lua);
  set_functions(lua, {{"register_function", register_function}}, &run);
  for (const char* name : {"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "SERVER_NAME",
                           "REDIS_VERSION", "REDIS_VERSION_NUM"}) {
    lua_getfield(lua, -3, name);
    lua_setfield(lua, -2, name);
  }
  lua_pushvalue(lua, -1);
  lua_setfield(lua, -3, "redis");
  lua_setfield(lua, -2, "server");
  lua_setfield(lua, LUA_REGISTRYINDEX, kLoadingGlobals);
  lua_setglobal(lua, "server");

  lua_newtable(lua);
  set_functions(lua, {{"clock", os_clock}});
  lua_setglobal(lua, "os");
}

// Leaves the metatable of the code's environment below the code on the stack, for release_globals().
void restrict_globals(lua_State* lua) {
  lua_newtable(lua);
  lua_getfield(lua, LUA_REGISTRYINDEX, kLoadingGlobals);
  forward_to(lua);
  lua_insert(lua, -2);
  lua_newtable(lua);
  lua_pushvalue(lua, -3);
  lua_setmetatable(lua, -2);
  lua_setfenv(lua, -2);
}

void release_globals(lua_State* lua) {
  lua_pushvalue(lua, LUA_GLOBALSINDEX);
  forward_to(lua);
  lua_pop(lua, 1);
}

}  // namespace mneme::script
