// The table `redis`.
#include "core/script/library/libraries.h"
#include "core/script/library/support.h"

namespace mneme::script {

namespace {

[[noreturn]] void raise_table(lua_State* lua) {
  lua_error(lua);
  std::unreachable();
}

[[noreturn]] void raise_reply(lua_State* lua, std::string_view text) {
  push_error_table(lua, text);
  raise_table(lua);
}

// Fills state.buffers.args from the stack. Returns an error message, or "".
std::string_view read_command(lua_State* lua, LibraryState& state) {
  const bool is_old = state.dialect == Dialect::kRedis70;
  std::vector<std::string_view>& args = state.buffers.args;
  const int count = lua_gettop(lua);
  if (count == 0)
    return is_old ? "ERR Please specify at least one argument for this redis lib call"
                  : "ERR Please specify at least one argument for this call";
  args.clear();
  size_t bytes = 0;
  for (int i = 1; i <= count; ++i) {
    if (lua_type(lua, i) == LUA_TNUMBER) {
      push_text(lua, NumberText(lua_tonumber(lua, i), state.digits).view());
      lua_replace(lua, i);
    }
    if (lua_type(lua, i) != LUA_TSTRING)
      return is_old ? "ERR Lua redis lib command arguments must be strings or integers"
                    : "ERR Command arguments must be strings or integers";
    bytes += args.emplace_back(text_at(lua, i)).size();
  }
  const bool only_copies = Sandbox::current().allowed().host_prices_arguments;
  charge(cost::kCommand + cost::kValue * args.size() +
         (only_copies ? cost::of_copying(bytes) : cost::kArgumentByte * bytes));
  return {};
}

// Pushes the reply of the command on the stack. False if the reply is an error.
bool call_host(lua_State* lua) {
  auto& state = upvalue_of<LibraryState>(lua);
  auto& [run, buffers, dialect, digits] = state;
  if (const std::string_view error = read_command(lua, state); !error.empty()) {
    push_error_table(lua, error);
    return false;
  }
  buffers.reply.clear();
  bool goes_on = true;
  Sandbox::current().outside([&] { goes_on = state.run.host->call(state.buffers.args, state.buffers.reply); });
  if (!goes_on) Sandbox::current().stop(Stop::kAbandoned);
  Sandbox::current().end_command();
  charge(cost::of_copying(buffers.reply.size()));
  lua_settop(lua, 0);
  push_reply(lua, buffers.reply, run.resp, buffers.translated);
  return buffers.reply[0] != '-' && buffers.reply[0] != '!';
}

int redis_call(lua_State* lua) {
  if (!call_host(lua)) raise_table(lua);
  return 1;
}

int redis_pcall(lua_State* lua) {
  call_host(lua);
  return 1;
}

int redis_setresp(lua_State* lua) {
  if (lua_gettop(lua) != 1) raise_reply(lua, "ERR redis.setresp() requires one argument.");
  const int64_t version = to_int64(lua_tonumber(lua, 1));
  if (version != 2 && version != 3) raise_reply(lua, "ERR RESP version must be 2 or 3.");
  upvalue_of<LibraryState>(lua).run.resp = version == 2 ? Resp::k2 : Resp::k3;
  return 0;
}

int redis_sha1hex(lua_State* lua) {
  if (lua_gettop(lua) != 1) raise_reply(lua, "ERR wrong number of arguments");
  const std::string_view text = lua_isstring(lua, 1) != 0 ? text_at(lua, 1) : "";
  charge(cost::kDigest + cost::of_scanning(text.size()));
  std::array<char, 40> hex{};
  sha1_hex(text).copy(hex.data(), hex.size());
  push_text(lua, {hex.data(), hex.size()});
  return 1;
}

// Returns false and pushes an error table unless the only argument is a string.
bool has_one_string(lua_State* lua) {
  if (lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING) return true;
  push_error_table(lua, "ERR wrong number or type of arguments");
  return false;
}

int redis_error_reply(lua_State* lua) {
  if (!has_one_string(lua)) return 1;
  const std::string_view text = before_zero(text_at(lua, 1));
  push_error_table(lua, text.substr(text.starts_with('-') ? 1 : 0));
  return 1;
}

int redis_status_reply(lua_State* lua) {
  if (!has_one_string(lua)) return 1;
  lua_newtable(lua);
  set_text(lua, "ok", text_at(lua, 1));
  return 1;
}

bool is_0_to_3(lua_State* lua) { return static_cast<uint64_t>(to_int64(lua_tonumber(lua, 1))) <= 3; }

// Writes nothing: a script runs on every replica, and again after a restart.
int redis_log(lua_State* lua) {
  if (lua_gettop(lua) < 2) raise_reply(lua, "ERR redis.log() requires two arguments or more.");
  if (lua_isnumber(lua, 1) == 0) raise_reply(lua, "ERR First argument must be a number (log level).");
  if (!is_0_to_3(lua)) raise_reply(lua, "ERR Invalid debug level.");
  return 0;
}

// Changes nothing: every write is replicated.
int redis_set_repl(lua_State* lua) {
  if (lua_gettop(lua) != 1) raise_reply(lua, "ERR redis.set_repl() requires two arguments.");
  if (!is_0_to_3(lua)) {
    raise_reply(lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
  }
  return 0;
}

template <bool kValue>
int return_boolean(lua_State* lua) {
  lua_pushboolean(lua, kValue ? 1 : 0);
  return 1;
}

int redis_acl_check_cmd(lua_State* lua) {
  auto& state = upvalue_of<LibraryState>(lua);
  if (const std::string_view error = read_command(lua, state); !error.empty()) raise_reply(lua, error);
  const Host::Permission permission = state.run.host->check(state.buffers.args);
  if (permission == Host::Permission::kAbandon) Sandbox::current().stop(Stop::kAbandoned);
  if (permission == Host::Permission::kInvalidCommand)
    raise_reply(lua, state.dialect == Dialect::kRedis70 ? "ERR Invalid command passed to redis.acl_check_cmd()"
                                                        : "ERR Invalid command passed to server.acl_check_cmd()");
  lua_pushboolean(lua, permission == Host::Permission::kGranted ? 1 : 0);
  return 1;
}

}  // namespace

void open_redis(lua_State* lua, LibraryState& state) {
  lua_newtable(lua);
  set_functions(lua,
                {{"call", redis_call},
                 {"pcall", redis_pcall},
                 {"setresp", redis_setresp},
                 {"acl_check_cmd", redis_acl_check_cmd}},
                &state);
  set_functions(lua, {{"sha1hex", redis_sha1hex},
                      {"error_reply", redis_error_reply},
                      {"status_reply", redis_status_reply},
                      {"log", redis_log},
                      {"set_repl", redis_set_repl},
                      {"replicate_commands", return_boolean<true>},
                      {"breakpoint", return_boolean<false>},
                      {"debug", [](lua_State*) { return 0; }}});
  static constexpr std::pair<const char*, int> kConstants[] = {
      {"LOG_DEBUG", 0}, {"LOG_VERBOSE", 1}, {"LOG_NOTICE", 2},   {"LOG_WARNING", 3}, {"REPL_NONE", 0},
      {"REPL_AOF", 1},  {"REPL_SLAVE", 2},  {"REPL_REPLICA", 2}, {"REPL_ALL", 3},    {"REDIS_VERSION_NUM", 0x07000f}};
  for (const auto& [name, value] : kConstants) {
    lua_pushinteger(lua, value);
    lua_setfield(lua, -2, name);
  }
  set_text(lua, "REDIS_VERSION", "7.0.15");
  lua_setglobal(lua, "redis");
}

}  // namespace mneme::script
