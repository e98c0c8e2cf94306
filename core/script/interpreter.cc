// Every compilation begins with a copy of one heap, which has only the libraries. Every run begins with a copy of the
// heap that its compilation left. In that heap, Lua's stack holds the error handler and the script's function.
#include "core/script/interpreter.h"

#include <fmt/core.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/script/image_cache.h"
#include "core/script/library/libraries.h"
#include "core/script/library/support.h"
#include "core/script/shebang.h"

namespace mneme::script {

namespace {

constexpr int kHandlerIndex = 1;
constexpr const char* kChunkName = "@user_script";
constexpr size_t kKeptBufferBytes = 64 * limits::kKiB;

// The handler of errors that the script does not catch. Returns {text, place}; the place may be nil.
int describe_error(lua_State* lua) {
  if (!lua_istable(lua, 1)) {
    push_text(lua, "ERR ");
    lua_getglobal(lua, "tostring");
    lua_pushvalue(lua, 1);
    lua_call(lua, 1, 1);
    lua_concat(lua, 2);
  } else if (!push_field_if(lua, "err", LUA_TSTRING)) {
    push_text(lua, "ERR unknown error");
  }
  lua_createtable(lua, 2, 0);
  lua_insert(lua, -2);
  lua_rawseti(lua, -2, 1);
  lua_Debug frame{};
  const auto find = [&](int level) { return lua_getstack(lua, level, &frame) && lua_getinfo(lua, "Sl", &frame); };
  if (find(1) && (std::string_view(frame.what) != "C" || find(2))) {
    lua_pushfstring(lua, "%s:%d", frame.source, frame.currentline);
    lua_rawseti(lua, -2, 2);
  }
  return 1;
}

// The top of the stack is the result of describe_error(), or a string if that function has failed too.
void put_script_error(lua_State* lua, std::string_view sha, std::string& out) {
  if (!lua_istable(lua, -1)) {
    const std::string_view text = text_at(lua, -1);
    return put_line(out, '-', fmt::format("ERR Error running script {}, {}", sha, text));
  }
  lua_rawgeti(lua, -1, 1);
  const std::string_view text = before_zero(text_at(lua, -1)).substr(0, limits::kMaxInlineBytes);
  lua_rawgeti(lua, -2, 2);
  if (lua_isnil(lua, -1)) return put_line(out, '-', text);
  const std::string_view place = text_at(lua, -1).substr(0, limits::kMaxInlineBytes);
  put_line(out, '-', fmt::format("{} script: {}, on {}.", text, sha, place));
}

std::string limit_of(Stop stop, uint64_t work) {
  if (stop == Stop::kOutOfWork) return fmt::format("{} units of work", work);
  if (stop == Stop::kOutOfMemory) return fmt::format("{} MiB of memory", kHeapBytes / limits::kMiB);
  return fmt::format("{} MiB for its reply", kMaxResultBytes / limits::kMiB);
}

void set_global_list(lua_State* lua, const char* name, std::span<const std::string_view> texts) {
  lua_createtable(lua, static_cast<int>(texts.size()), 0);
  int index = 0;
  for (const std::string_view text : texts) {
    push_text(lua, text);
    lua_rawseti(lua, -2, ++index);
  }
  Sandbox::current().set_global(name);
}

int append_bytecode(lua_State*, const void* bytes, size_t size, void* bytecode) {
  static_cast<std::string*>(bytecode)->append(static_cast<const char*>(bytes), size);
  return 0;
}

}  // namespace

class Interpreter::Engine {
 public:
  explicit Engine(size_t cache_bytes) : cache_(cache_bytes) {
    const Stop stop = sandbox_.enter(kDefaultWork, nullptr, [this](lua_State* lua) {
      open_standard(lua, state_.run);
      open_redis(lua, state_);
      for (const auto open : {open_patterns, open_cjson, open_cmsgpack, open_struct, open_bit}) open(lua);
      for (const char* name : {"KEYS", "ARGV"}) set_global_list(lua, name, {});
      lua_pushcfunction(lua, describe_error);
      CHECK(lua_gettop(lua) == kHandlerIndex);
      sandbox_.freeze();
    });
    CHECK(stop == Stop::kNone);
    libraries_ = sandbox_.image();
  }

  const CompiledScript* find_or_compile(std::string_view sha, std::string_view source, Compilation& costs,
                                        std::string& error_reply) {
    if (const CompiledScript* known = cache_.find(sha)) {
      costs = {known->work, known->image.size(), true};
      return known;
    }
    costs = {};
    const auto traits = take_shebang(source);
    if (!traits) {
      put_line(error_reply, '-', traits.error());
      return nullptr;
    }
    auto image = compile(source);
    sandbox_.trim();
    costs = {sandbox_.take_work(), image ? image->size() : 0};
    if (image) return cache_.add({std::string(sha), *traits, std::move(*image), costs.work});
    put_line(error_reply, '-', "ERR Error compiling script (new function): " + image.error());
    return nullptr;
  }

  Stop run(const CompiledScript& script, const Invocation& invocation, Host& host, uint64_t work, std::string& out) {
    struct Trim {
      Engine& engine;
      ~Trim() { engine.trim(); }
    } const trim{*this};
    state_.run = {.host = &host, .random = mix(invocation.seed)};
    sandbox_.restore(script.image);
    const Stop stop = sandbox_.enter(work, &host, [&](lua_State* lua) {
      set_global_list(lua, "KEYS", invocation.keys);
      set_global_list(lua, "ARGV", invocation.arguments);
      if (lua_pcall(lua, 0, 1, kHandlerIndex) != 0) return put_script_error(lua, invocation.sha, out);
      pop_reply(lua, state_.run.resp, out);
    });
    host.spend(sandbox_.take_work());  // the script has ended anyway
    return stop;
  }

  size_t cached_bytes() const { return cache_.bytes(); }

 private:
  void trim() {
    sandbox_.trim();
    for (std::string* buffer : {&state_.buffers.reply, &state_.buffers.translated}) {
      if (buffer->capacity() > kKeptBufferBytes) std::string().swap(*buffer);
    }
  }

  // Returns the image or an error. The function moves to a fresh heap as bytecode; otherwise every run would copy the
  // garbage of the parser.
  std::expected<std::string, std::string> compile(std::string_view source) {
    std::string bytecode;
    std::string error;
    sandbox_.restore(libraries_);
    const Stop stop = sandbox_.enter(kDefaultWork, nullptr, [&](lua_State* lua) {
      if (sandbox_.load(lua, source, kChunkName)) {
        lua_dump(lua, append_bytecode, &bytecode);
        sandbox_.restore(libraries_);
        if (luaL_loadbuffer(lua, bytecode.data(), bytecode.size(), kChunkName) == 0) return;
      }
      error = text_at(lua, -1);
    });
    if (stop != Stop::kNone) {
      error = "exceeded the limit of " + limit_of(stop, kDefaultWork);
    } else if (error.empty() && sandbox_.image().size() > kMaxCompiledBytes) {
      error = fmt::format("exceeded the limit of {} MiB of code", kMaxCompiledBytes / limits::kMiB);
    }
    if (!error.empty()) return std::unexpected(std::move(error));
    return std::string(sandbox_.image());
  }

  Sandbox sandbox_;
  LibraryState state_;
  std::string libraries_;  // the image without a script
  ImageCache cache_;
};

Interpreter::Interpreter() : Interpreter(kDefaultWork) {}
Interpreter::Interpreter(uint64_t work) : Interpreter(work, kMaxCompiledBytes) {}
Interpreter::Interpreter(uint64_t work, size_t cache_bytes) : work_(work), cache_bytes_(cache_bytes) {}
Interpreter::~Interpreter() = default;

Interpreter::Engine& Interpreter::engine() {
  if (!engine_) engine_ = std::make_unique<Engine>(cache_bytes_);
  return *engine_;
}

std::optional<Traits> Interpreter::compile(std::string_view sha, std::string_view source, std::string& error_reply) {
  const CompiledScript* script = engine().find_or_compile(sha, source, last_compilation_, error_reply);
  return script != nullptr ? std::optional(script->traits) : std::nullopt;
}

Ending Interpreter::run(const Invocation& invocation, Host& host, std::string& out) {
  const CompiledScript* script = engine().find_or_compile(invocation.sha, invocation.source, last_compilation_, out);
  if (script == nullptr) return Ending::kReturned;
  const size_t size_before = out.size();
  // The host may suspend, so the run takes the engine with it. Another run then makes a second one, which ends here.
  struct Borrowed {
    std::unique_ptr<Engine>& place;
    std::unique_ptr<Engine> engine = std::move(place);
    ~Borrowed() { place = std::move(engine); }
  } borrowed{engine_};
  const Stop stop = borrowed.engine->run(*script, invocation, host, work_, out);
  if (stop == Stop::kNone) return Ending::kReturned;
  out.resize(size_before);
  if (stop == Stop::kAbandoned) return Ending::kAbandoned;
  put_line(out, '-', fmt::format("ERR Script exceeded the limit of {} and had no effect", limit_of(stop, work_)));
  return Ending::kOverBudget;
}

size_t Interpreter::cached_bytes() const { return engine_ ? engine_->cached_bytes() : 0; }

}  // namespace mneme::script
