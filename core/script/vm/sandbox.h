// A Lua state with its own heap, its own stack and a budget of work.
//
//   sandbox.restore(image);
//   Stop stop = sandbox.enter(work, host, [&](lua_State* lua) { ... });
//
// Lua may be used only inside enter(). There, stop() ends the call from any depth: it leaves the stack without telling
// Lua, so pcall and coroutines cannot catch it. The state is then unusable until the next restore().
//
// Neither stop() nor Lua's errors run destructors. So code inside enter() has no local variable with a destructor while
// it calls Lua, charge() or outside().
#pragma once

#include <cstdint>
#include <lua5.1/lua.hpp>
#include <string_view>
#include <utility>

#include "core/fiber/stack.h"
#include "core/script/interpreter.h"
#include "core/script/vm/costs.h"
#include "core/script/vm/heap.h"

namespace mneme::script {

enum class Stop : uint8_t { kNone, kOutOfWork, kOutOfMemory, kResultTooLarge, kAbandoned };

class Sandbox {
 public:
  explicit Sandbox(size_t heap_capacity = kHeapBytes);

  // The sandbox that this thread has entered. Calls from Lua to the C library have no other way to find it.
  static Sandbox& current() { return *current_; }

  // `host` is told of the work through Host::spend(). It may be null.
  template <class Body>
  Stop enter(uint64_t work, Host* host, Body body) {
    return enter(work, host, &body, [](void* erased, lua_State* lua) { (*static_cast<Body*>(erased))(lua); });
  }
  // Returns the work since enter() or the last call that has not been reported to a host.
  uint64_t take_work() { return std::exchange(slice_, slice_left_) - slice_left_ + std::exchange(unreported_, 0); }
  uint64_t work_left() const { return work_left_ + slice_left_; }  // The rest of the budget given to enter().
  std::string_view image() const { return heap_.image(); }
  void restore(std::string_view image, const RunLimits& allowed = {});
  const RunLimits& allowed() const { return allowed_; }
  size_t heap_capacity() const { return heap_.capacity; }
  uint64_t renewed_work() const { return renewed_work_; }
  void trim() { heap_.trim(); }

  // Only inside enter():
  [[noreturn]] void stop(Stop reason);
  void charge(uint64_t work) {
    if (work > slice_left_) return end_slice(work);
    slice_left_ -= work;
  }
  // See RunLimits::renews_work.
  void end_command() {
    if (!allowed_.renews_work) return;
    renewed_work_ += budget_ - work_left();
    work_left_ = budget_ - slice_left_;
  }
  // For work that the budget of enter() does not count, because old logs must run as they did. The host does count it.
  void charge_host(uint64_t work) {
    unreported_ += work;
    if (host_ != nullptr && unreported_ > kSliceWork) end_slice(0);
  }
  // Calls fn() as the caller of enter() would, so fn() may suspend. If it throws, enter() ends with that exception.
  template <class Fn>
  void outside(Fn fn) {
    errand_ = {&fn, [](void* erased) { (*static_cast<Fn*>(erased))(); }};
    leave_for_errand();
  }
  // For the name of a variable in an error message, Lua reads the code of the function from its beginning.
  void charge_for_error() { charge(cost::kError + code_bytes_ / 16); }
  // Makes all present tables read-only.
  void freeze();
  bool is_read_only(const void* table) const { return heap_.is_frozen(table) && !sets_global_; }
  // Pops a value into an existing global variable, although the globals are read-only.
  void set_global(const char* name);
  // Like luaL_loadbuffer, but refuses bytecode. Pushes the function and returns true, or the error and returns false.
  bool load(lua_State* lua, std::string_view source, const char* name);
  void collect_garbage(lua_State* lua);
  bool is_collection_due() const { return heap_.used_bytes() >= collect_at_; }

 private:
  friend struct SandboxEntry;
  using ErasedBody = void (*)(void*, lua_State*);
  // A call that outside() hands to the stack of enter()'s caller.
  struct Errand {
    void* argument = nullptr;
    void (*run)(void*) = nullptr;  // Null if no call is pending.
  };
  static constexpr uint64_t kSliceWork = 1 << 14;  // The work between two calls of Host::spend().

  Stop enter(uint64_t work, Host* host, void* argument, ErasedBody body);
  void* resume(void* registers, const fiber::Stack& stack, void* argument);
  void leave_for_errand();
  void begin_slice();
  void end_slice(uint64_t work);
  void create_state();
  void schedule_collection();

  static constinit inline thread_local Sandbox* current_ = nullptr;

  Heap heap_;
  fiber::StackPool stacks_;
  lua_State* lua_ = nullptr;  // the main thread, which lies in the heap
  Host* host_ = nullptr;
  RunLimits allowed_;
  uint64_t budget_ = 0;        // The work given to enter().
  uint64_t renewed_work_ = 0;  // The work that end_command() has given back to the budget.
  uint64_t work_left_ = 0;     // The budget that remains after the current slice.
  uint64_t slice_ = 0;
  uint64_t slice_left_ = 0;
  uint64_t unreported_ = 0;  // Work that the host has not been told of, without that of the current slice.
  Errand errand_;
  size_t collect_at_ = SIZE_MAX;  // A garbage collection is due when the heap has this many used bytes.
  size_t code_bytes_ = 0;         // estimates the size of the largest function, or of its name
  bool sets_global_ = false;
  Stop stop_ = Stop::kNone;
  void* caller_ = nullptr;                               // the registers of the caller of enter()
  [[maybe_unused]] const void* caller_stack_ = nullptr;  // for AddressSanitizer
  [[maybe_unused]] size_t caller_stack_bytes_ = 0;
};

inline void charge(uint64_t work) { Sandbox::current().charge(work); }

}  // namespace mneme::script
