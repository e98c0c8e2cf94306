#include "cmd/sim/watch/backtrace.h"

#include <backtrace.h>
#include <dlfcn.h>
#include <fmt/format.h>
#include <link.h>
#include <unwind.h>

#include <bit>
#include <boost/core/demangle.hpp>
#include <span>

namespace mneme::cmd {

namespace {

std::string without_folders(const std::string& path) { return path.substr(path.rfind('/') + 1); }

std::string demangled(const char* name) { return name != nullptr ? boost::core::demangle(name) : ""; }

// Returns the calls at an address of this program, the innermost first. `bare` says what is known without the program's
// symbols and debug information.
std::vector<StackFrame> frames_in_program(uintptr_t address, const StackFrame& bare) {
  const auto ignore_error = [](void*, const char*, int) {};
  static backtrace_state* const state = ::backtrace_create_state("/proc/self/exe", 0, ignore_error, nullptr);
  if (state == nullptr) return {bare};
  std::vector<StackFrame> frames;
  const auto add_frame = [](void* into, uintptr_t, const char* file, int line, const char* function) {
    const bool has_line = file != nullptr && line != 0;
    static_cast<std::vector<StackFrame>*>(into)->push_back(
        {demangled(function), has_line ? fmt::format("{}:{}", without_folders(file), line) : ""});
    return 0;
  };
  ::backtrace_pcinfo(state, address, add_frame, ignore_error, &frames);
  if (frames.empty()) frames.push_back(bare);
  // With -g1, only the symbol has the whole name of a local function.
  const auto take_symbol = [](void* name, uintptr_t, const char* symbol, uintptr_t, uintptr_t) {
    if (symbol != nullptr) *static_cast<std::string*>(name) = demangled(symbol);
  };
  ::backtrace_syminfo(state, address, take_symbol, ignore_error, &frames.back().function);
  for (StackFrame& frame : frames)
    if (frame.place.empty()) frame.place = bare.place;
  return frames;
}

}  // namespace

void Backtrace::record(const void* from) {
  struct Walk {
    Backtrace& into;
    uintptr_t from;
  } walk{*this, reinterpret_cast<uintptr_t>(from)};
  const auto visit = [](_Unwind_Context* context, void* argument) {
    auto& [into, first] = *static_cast<Walk*>(argument);
    int interrupted_here = 0;
    const uintptr_t address = _Unwind_GetIPInfo(context, &interrupted_here);
    if (interrupted_here || address == first) into.count = 0;
    into.calls[into.count++] = interrupted_here ? address : address - 1;  // a return address lies behind its call
    return into.count == kMostCalls ? _URC_END_OF_STACK : _URC_NO_REASON;
  };
  count = 0;
  if (!from) walk.from = UINTPTR_MAX;  // the outermost frame returns to address 0
  _Unwind_Backtrace(visit, &walk);
}

std::vector<StackFrame> frames_of(const Backtrace& backtrace) {
  std::vector<StackFrame> frames;
  for (const uintptr_t address : std::span(backtrace.calls.data(), backtrace.count)) {
    Dl_info symbol{};
    void* found = nullptr;
    if (!::dladdr1(std::bit_cast<void*>(address), &symbol, &found, RTLD_DL_LINKMAP)) continue;
    const auto& file = *static_cast<const link_map*>(found);
    const StackFrame bare{demangled(symbol.dli_sname),
                          fmt::format("{}+{:#x}", without_folders(symbol.dli_fname), address - file.l_addr)};
    const bool is_shared_library = file.l_name[0] != '\0';
    for (StackFrame& frame : is_shared_library ? std::vector{bare} : frames_in_program(address, bare))
      frames.push_back(std::move(frame));
  }
  return frames;
}

}  // namespace mneme::cmd
