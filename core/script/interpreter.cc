// Every compilation begins with a copy of one heap, which has only the built-in libraries. Every run begins with a copy
// of the heap that its compilation left. In that heap, Lua's stack holds the error handler and the script's function.
// For a library of FUNCTION LOAD, it holds the error handler and a thread whose stack has the registered functions.
#include "core/script/interpreter.h"

#include <fmt/core.h>

#include "core/base/check.h"
#include "core/base/hash.h"
#include "core/script/image_cache.h"
#include "core/script/library/libraries.h"
#include "core/script/library/support.h"
#include "core/script/shebang.h"
#include "core/script/vm/numbers.h"

namespace mneme::script {

namespace {

constexpr int kHandlerIndex = 1;
constexpr const char* kChunkName = "@user_script";
constexpr const char* kLibraryChunkName = "@user_function";
// The budget for compiling a library and running its code.
constexpr uint64_t kLibraryWork = Interpreter::kDefaultWork / 4;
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

std::string limit_of(Stop stop, uint64_t work, const RunLimits& allowed = {}) {
  if (stop == Stop::kOutOfWork) return fmt::format("{} units of work", work);
  if (stop == Stop::kOutOfMemory) return fmt::format("{} MiB of memory", allowed.heap_bytes / limits::kMiB);
  return fmt::format("{} MiB for its reply", allowed.result_bytes / limits::kMiB);
}

std::string_view remedy_for(Stop stop) {
  return stop == Stop::kOutOfWork ? "; this limit is for the Lua code between two commands, so look for an endless loop"
         : stop == Stop::kOutOfMemory ? "; ask for less at once; this limit grows with --max-memory up to 1 GiB"
                                      : "; ask for less at once; this limit grows with --max-memory up to 512 MiB";
}

void push_list(lua_State* lua, std::span<const std::string_view> texts) {
  lua_createtable(lua, static_cast<int>(texts.size()), 0);
  int index = 0;
  for (const std::string_view text : texts) {
    push_text(lua, text);
    lua_rawseti(lua, -2, ++index);
  }
}

void set_global_list(lua_State* lua, const char* name, std::span<const std::string_view> texts) {
  push_list(lua, texts);
  Sandbox::current().set_global(name);
}

int append_bytecode(lua_State*, const void* bytes, size_t size, void* bytecode) {
  static_cast<std::string*>(bytecode)->append(static_cast<const char*>(bytes), size);
  return 0;
}

}  // namespace

class Interpreter::Engine {
 public:
  Engine(size_t cache_bytes, size_t heap_capacity, Dialect dialect)
      : dialect_(dialect), sandbox_(heap_capacity), cache_(cache_bytes) {
    state_.digits = dialect == Dialect::kRedis70 ? NumberText::kExactDigits : NumberText::kFewestDigits;
    state_.dialect = dialect;
    const Stop stop = sandbox_.enter(kDefaultWork, nullptr, [this](lua_State* lua) {
      open_standard(lua, state_.run);
      open_redis(lua, state_);
      if (dialect_ == Dialect::kValkey) open_server(lua, state_.run);
      for (const auto open : {open_patterns, open_cjson, open_cmsgpack, open_struct, open_bit}) open(lua);
      for (const char* name : {"KEYS", "ARGV"}) set_global_list(lua, name, {});
      lua_pushcfunction(lua, describe_error);
      CHECK(lua_gettop(lua) == kHandlerIndex);
      sandbox_.freeze();
    });
    CHECK(stop == Stop::kNone);
    libraries_ = sandbox_.image();
  }

  Dialect dialect() const { return dialect_; }
  size_t heap_capacity() const { return sandbox_.heap_capacity(); }

  const CompiledScript* find_or_compile(std::string_view sha, std::string_view source, bool is_library,
                                        Compilation& costs, std::string& error_reply) {
    if (const CompiledScript* known = cache_.find(sha)) {
      costs = {known->work, known->image.size(), true};
      return known;
    }
    costs = {};
    if (is_library) source.remove_prefix(std::min(source.find('\n'), source.size()));
    const auto traits = take_shebang(source, dialect_);
    if (!traits) {
      put_line(error_reply, '-', traits.error());
      return nullptr;
    }
    std::vector<Function> functions;
    auto image = compile(source, is_library ? &functions : nullptr);
    sandbox_.trim();
    costs = {sandbox_.take_work(), image ? image->size() : 0};
    if (image) return cache_.add({std::string(sha), *traits, std::move(*image), costs.work, std::move(functions)});
    put_line(error_reply, '-', image.error());
    return nullptr;
  }

  Stop run(const CompiledScript& script, const Invocation& invocation, Host& host, uint64_t work, std::string& out) {
    struct Trim {
      Engine& engine;
      ~Trim() { engine.trim(); }
    } const trim{*this};
    state_.run = {.host = &host, .random = mix(invocation.seed)};
    sandbox_.restore(script.image, invocation.limits);
    const Stop stop = sandbox_.enter(work, &host, [&](lua_State* lua) {
      if (invocation.function) {
        lua_State* callbacks = lua_tothread(lua, -1);
        lua_pushvalue(callbacks, static_cast<int>(*invocation.function) + 1);
        lua_xmove(callbacks, lua, 1);
        push_list(lua, invocation.keys);
        push_list(lua, invocation.arguments);
      } else {
        set_global_list(lua, "KEYS", invocation.keys);
        set_global_list(lua, "ARGV", invocation.arguments);
      }
      if (lua_pcall(lua, invocation.function ? 2 : 0, 1, kHandlerIndex) != 0)
        return put_script_error(
            lua, invocation.function ? std::string_view(script.functions[*invocation.function].name) : invocation.sha,
            out);
      free_long_buffers();
      pop_reply(lua, state_.run.resp, state_.digits, out);
    });
    host.spend(sandbox_.take_work());  // The result is ignored, because the script has ended anyway.
    return stop;
  }

  size_t cached_bytes() const { return cache_.bytes(); }
  void forget_compiled() { cache_.clear(); }

 private:
  void trim() {
    sandbox_.trim();
    free_long_buffers();
  }

  void free_long_buffers() {
    for (std::string* buffer : {&state_.buffers.reply, &state_.buffers.translated}) {
      if (buffer->capacity() > kKeptBufferBytes) std::string().swap(*buffer);
    }
  }

  // Runs the code of a library, which is on top of the stack. Returns false if that fails, with the error on the stack.
  bool register_functions(lua_State* lua, std::vector<Function>& functions) {
    state_.run = {.functions = &functions, .callbacks = lua_newthread(lua)};
    lua_insert(lua, -2);
    restrict_globals(lua);
    if (lua_pcall(lua, 0, 0, kHandlerIndex) == 0) {
      release_globals(lua);
      sandbox_.collect_garbage(lua);
      return true;
    }
    if (lua_istable(lua, -1)) lua_rawgeti(lua, -1, 1);
    return false;
  }

  // Returns the image or an error reply. The function moves to a fresh heap as bytecode; otherwise every run would copy
  // the garbage of the parser. `functions`: null unless the source is a library.
  std::expected<std::string, std::string> compile(std::string_view source, std::vector<Function>* functions) {
    const char* const name = functions != nullptr ? kLibraryChunkName : kChunkName;
    const uint64_t work = functions != nullptr ? kLibraryWork : kDefaultWork;
    std::string_view step = functions != nullptr ? "compiling function" : "compiling script (new function)";
    std::string bytecode;
    std::string error;
    sandbox_.restore(libraries_);
    const Stop stop = sandbox_.enter(work, nullptr, [&](lua_State* lua) {
      if (sandbox_.load(lua, source, name)) {
        lua_dump(lua, append_bytecode, &bytecode);
        sandbox_.restore(libraries_);
        if (luaL_loadbuffer(lua, bytecode.data(), bytecode.size(), name) == 0) {
          if (functions == nullptr) return;
          step = "registering functions";
          if (register_functions(lua, *functions)) return;
        }
      }
      error = text_at(lua, -1);
      if (error.empty()) error = "unknown error";
    });
    if (stop != Stop::kNone) {
      error = "exceeded the limit of " + limit_of(stop, work);
      if (functions != nullptr && stop == Stop::kOutOfWork) error.insert(0, "FUNCTION LOAD timeout: ");
    } else if (error.empty() && sandbox_.image().size() > kMaxCompiledBytes) {
      error = fmt::format("exceeded the limit of {} MiB of code", kMaxCompiledBytes / limits::kMiB);
    }
    if (!error.empty()) return std::unexpected(fmt::format("ERR Error {}: {}", step, error));
    if (functions != nullptr && functions->empty()) return std::unexpected("ERR No functions registered");
    return std::string(sandbox_.image());
  }

  const Dialect dialect_;
  Sandbox sandbox_;
  LibraryState state_;
  std::string libraries_;  // the image without a script
  ImageCache cache_;
};

Interpreter::Interpreter() : Interpreter(kDefaultWork) {}
Interpreter::Interpreter(uint64_t work) : Interpreter(work, kMaxCompiledBytes) {}
Interpreter::Interpreter(uint64_t work, size_t cache_bytes) : work_(work), cache_bytes_(cache_bytes) {}
Interpreter::~Interpreter() = default;

Interpreter::Engine& Interpreter::engine(Dialect dialect) {
  if (engine_ && (engine_->dialect() != dialect || engine_->heap_capacity() < heap_capacity_)) engine_.reset();
  if (!engine_) engine_ = std::make_unique<Engine>(cache_bytes_, heap_capacity_, dialect);
  return *engine_;
}

std::optional<Traits> Interpreter::compile(std::string_view sha, std::string_view source, std::string& error_reply,
                                           Dialect dialect) {
  const CompiledScript* script =
      engine(dialect).find_or_compile(sha, source, /*is_library=*/false, last_compilation_, error_reply);
  return script != nullptr ? std::optional(script->traits) : std::nullopt;
}

const std::vector<Function>* Interpreter::compile_library(std::string_view sha, std::string_view source,
                                                          std::string& error_reply) {
  const CompiledScript* library =
      engine(Dialect::kValkey).find_or_compile(sha, source, /*is_library=*/true, last_compilation_, error_reply);
  return library != nullptr ? &library->functions : nullptr;
}

Ending Interpreter::run(const Invocation& invocation, Host& host, std::string& out) {
  heap_capacity_ = std::max(heap_capacity_, invocation.limits.heap_bytes);
  const CompiledScript* script =
      engine(invocation.dialect)
          .find_or_compile(invocation.sha, invocation.source, invocation.function.has_value(), last_compilation_, out);
  if (script == nullptr) return Ending::kReturned;
  const size_t size_before = out.size();
  // The host may suspend, so the run takes the engine out of engine_. A concurrent run then creates a second engine,
  // which is destroyed when this run puts its own back.
  struct Borrowed {
    std::unique_ptr<Engine>& place;
    std::unique_ptr<Engine> engine = std::move(place);
    ~Borrowed() { place = std::move(engine); }
  } borrowed{engine_};
  const Stop stop = borrowed.engine->run(*script, invocation, host, work_, out);
  if (stop == Stop::kNone) return Ending::kReturned;
  out.resize(size_before);
  if (stop == Stop::kAbandoned) return Ending::kAbandoned;
  put_line(
      out, '-',
      fmt::format("ERR Script exceeded the limit of {} and had no effect{}", limit_of(stop, work_, invocation.limits),
                  invocation.limits.renews_work ? remedy_for(stop) : ""));
  return Ending::kOverBudget;
}

void Interpreter::forget_compiled() {
  if (engine_) engine_->forget_compiled();
}

size_t Interpreter::cached_bytes() const { return engine_ ? engine_->cached_bytes() : 0; }

}  // namespace mneme::script
