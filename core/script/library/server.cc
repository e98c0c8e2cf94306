// The name `server` for the table `redis`, and its function register_function.
#include <algorithm>

#include "core/base/text.h"
#include "core/script/library/libraries.h"
#include "core/script/library/support.h"
#include "core/script/shebang.h"

namespace mneme::script {

namespace {

constexpr size_t kMaxFunctionsOfLibrary = 1024;
constexpr size_t kMaxFunctionTextBytes = 4096;  // of a name or description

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
  if (!is_valid_name(name)) fail(lua, "%s", kInvalidName);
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

}  // namespace

void open_server(lua_State* lua, RunState& run) {
  lua_getglobal(lua, "redis");
  set_functions(lua, {{"register_function", register_function}}, &run);
  set_text(lua, "SERVER_NAME", "mneme");
  set_text(lua, "REDIS_VERSION", "7.2.4");
  lua_pushinteger(lua, 0x070204);
  lua_setfield(lua, -2, "REDIS_VERSION_NUM");
  lua_setglobal(lua, "server");
}

}  // namespace mneme::script
