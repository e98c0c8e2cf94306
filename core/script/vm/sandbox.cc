#include "core/script/vm/sandbox.h"

#include <algorithm>
#include <boost/context/detail/fcontext.hpp>
#include <utility>

#include "core/base/check.h"
#include "core/script/vm/internals.h"

#if MNEME_ADDRESS_SANITIZER
#include <sanitizer/common_interface_defs.h>
#endif

namespace mneme::script {

namespace {

namespace context = boost::context::detail;

// Lua nests at most 225 C calls, and the innermost one at most kMaxNesting small frames.
constexpr size_t kSandboxStackBytes = 4 * limits::kMiB;
// A new coroutine starts this count at 0, so it gets up to this many free instructions, but its memory costs as much.
constexpr int kInstructionsPerHook = 64;
constexpr size_t kMinGarbageBytes = 512 * limits::kKiB;
constexpr int kStringBuckets = 512;  // enough that a short run does not enlarge the table of strings

// For each `and`, `or`, `elseif` and `break`, Lua's compiler may walk a list of all earlier ones.
uint64_t cost_of_compiling(std::string_view source) {
  uint64_t jumps = 0;
  for (size_t begin = 0, end = 0; begin < source.size(); begin = ++end) {
    while (end < source.size() && source[end] >= 'a' && source[end] <= 'z') ++end;
    const std::string_view word = source.substr(begin, end - begin);
    jumps += word == "and" || word == "or" || word == "elseif" || word == "break";
  }
  return 4 * source.size() + jumps * jumps / 2;
}

}  // namespace

struct SandboxEntry {
  void* argument;
  Sandbox::ErasedBody body;

  static void run(context::transfer_t from) noexcept {
    Sandbox& sandbox = Sandbox::current();
#if MNEME_ADDRESS_SANITIZER
    __sanitizer_finish_switch_fiber(nullptr, &sandbox.caller_stack_, &sandbox.caller_stack_bytes_);
#endif
    sandbox.caller_ = from.fctx;
    if (sandbox.lua_ == nullptr) sandbox.create_state();
    const auto& entry = *static_cast<SandboxEntry*>(from.data);
    entry.body(entry.argument, sandbox.lua_);
    sandbox.stop(Stop::kNone);
  }
};

Sandbox::Sandbox(size_t heap_capacity) : heap_(heap_capacity), stacks_(kSandboxStackBytes) {}

// Runs the sandbox's stack until it leaves, and returns its registers.
void* Sandbox::resume(void* registers, [[maybe_unused]] const fiber::Stack& stack, void* argument) {
  CHECK(current_ == nullptr);
  current_ = this;
#if MNEME_ADDRESS_SANITIZER
  void* fake_stack = nullptr;
  __sanitizer_start_switch_fiber(&fake_stack, stack.base, stack.size);
#endif
  registers = context::jump_fcontext(registers, argument).fctx;
#if MNEME_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(fake_stack, nullptr, nullptr);
#endif
  current_ = nullptr;
  return registers;
}

Stop Sandbox::enter(uint64_t work, Host* host, void* argument, ErasedBody body) {
  host_ = host;
  work_left_ = budget_ = work;
  renewed_work_ = 0;
  unreported_ = 0;
  stop_ = Stop::kNone;
  begin_slice();
  SandboxEntry entry{argument, body};
  const fiber::Stack stack = stacks_.take();
  void* registers = resume(context::make_fcontext(stack.top(), stack.size, &SandboxEntry::run), stack, &entry);
  while (errand_.run != nullptr) {
    const Errand errand = std::exchange(errand_, {});
    try {
      errand.run(errand.argument);
    } catch (...) {
      stop_ = Stop::kAbandoned;
      resume(registers, stack, nullptr);
      stacks_.give_back(stack);
      throw;
    }
    registers = resume(registers, stack, nullptr);
  }
  stacks_.give_back(stack);
  return stop_;
}

void Sandbox::leave_for_errand() {
#if MNEME_ADDRESS_SANITIZER
  void* fake_stack = nullptr;
  __sanitizer_start_switch_fiber(&fake_stack, caller_stack_, caller_stack_bytes_);
#endif
  caller_ = context::jump_fcontext(caller_, nullptr).fctx;
#if MNEME_ADDRESS_SANITIZER
  __sanitizer_finish_switch_fiber(fake_stack, &caller_stack_, &caller_stack_bytes_);
#endif
  if (stop_ != Stop::kNone) stop(stop_);
}

void Sandbox::begin_slice() {
  slice_ = slice_left_ = std::min(work_left_, kSliceWork);
  work_left_ -= slice_;
}

// Charges `work`, begins a new slice, and reports to the host.
void Sandbox::end_slice(uint64_t work) {
  if (work > work_left_ + slice_left_) stop(Stop::kOutOfWork);
  work_left_ = work_left_ + slice_left_ - work;
  unreported_ += slice_ - slice_left_ + work;
  begin_slice();
  if (host_ == nullptr) return;
  bool goes_on = true;
  outside([&] { goes_on = host_->spend(std::exchange(unreported_, 0)); });
  if (!goes_on) stop(Stop::kAbandoned);
}

// Not instrumented, because AddressSanitizer frees the frames of this stack before the jump.
[[gnu::no_sanitize_address]] void Sandbox::stop(Stop reason) {
  stop_ = reason;
#if MNEME_ADDRESS_SANITIZER
  __sanitizer_start_switch_fiber(nullptr, caller_stack_, caller_stack_bytes_);
#endif
  context::jump_fcontext(caller_, nullptr);
  std::unreachable();
}

void Sandbox::create_state() {
  const auto resize = [](void*, void* block, size_t old_size, size_t new_size) {
    Sandbox& self = current();
    void* resized = self.heap_.resize(block, old_size, new_size);
    if (new_size > old_size) {
      if (resized == nullptr) self.stop(Stop::kOutOfMemory);
      self.charge(cost::kAllocation + cost::of_copying(new_size));
    }
    return resized;
  };
  lua_ = lua_newstate(resize, nullptr);
  lua_atpanic(lua_, [](lua_State*) -> int { check_failed("Lua fails only in lua_pcall", __FILE_NAME__, __LINE__); });
  const auto count = [](lua_State*, lua_Debug*) { current().charge(kInstructionsPerHook); };
  lua_sethook(lua_, count, LUA_MASKCOUNT, kInstructionsPerHook);
  lua_gc(lua_, LUA_GCSETPAUSE, 0);  // Lua then offers a collection wherever one is safe
}

void Sandbox::freeze() {
  collect_garbage(lua_);
  luaS_resize(lua_, kStringBuckets);
  heap_.freeze();
}

void Sandbox::restore(std::string_view image, const RunLimits& allowed) {
  allowed_ = allowed;
  heap_.limit = allowed.heap_bytes;
  heap_.restore(image);
  code_bytes_ = image.size() - heap_.frozen_bytes();
  sets_global_ = false;
  schedule_collection();
}

void Sandbox::set_global(const char* name) {
  sets_global_ = true;
  lua_setglobal(lua_, name);
  sets_global_ = false;
}

bool Sandbox::load(lua_State* lua, std::string_view source, const char* name) {
  charge(cost_of_compiling(source));
  if (is_collection_due()) collect_garbage(lua);
  code_bytes_ = std::max({code_bytes_, source.size(), std::string_view(name).size()});
  if (source.starts_with(LUA_SIGNATURE[0])) source = " \x1b";  // the syntax error that bytecode is when read as text
  // A collection would free the name while the parser uses it (CVE-2025-49844).
  const size_t collect_at = std::exchange(collect_at_, SIZE_MAX);
  const int status = luaL_loadbuffer(lua, source.data(), source.size(), name);
  collect_at_ = collect_at;
  return status == 0;
}

void Sandbox::collect_garbage(lua_State* lua) {
  lua_gc(lua, LUA_GCCOLLECT, 0);
  heap_.coalesce();
  charge(cost::of_collecting(heap_.used_bytes(), image().size()));
  schedule_collection();
}

// Lua 5.1 cannot collect when an allocation fails, so collections come more often as the heap fills.
void Sandbox::schedule_collection() {
  const size_t live = heap_.used_bytes();
  collect_at_ = live + std::max(kMinGarbageBytes, std::min(live, (heap_.limit - live) / 4));
}

}  // namespace mneme::script
