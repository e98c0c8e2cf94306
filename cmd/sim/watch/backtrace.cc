#include "cmd/sim/watch/backtrace.h"

#include <dlfcn.h>
#include <fmt/format.h>
#include <link.h>
#include <unwind.h>

#include <bit>
#include <boost/core/demangle.hpp>
#include <memory>
#include <span>

#include "sim/run/source_calls.h"

namespace mneme::cmd {

namespace {

std::string without_folders(const std::string& path) { return path.substr(path.rfind('/') + 1); }

std::string demangled(const char* name) { return name != nullptr ? boost::core::demangle(name) : ""; }

// Returns the calls at an address of this program, the innermost first. `bare` says what is known without the program's
// symbols and debug information.
std::vector<StackFrame> frames_in_program(uintptr_t address, uintptr_t base, const StackFrame& bare) {
  static const std::unique_ptr<Dwfl, void (*)(Dwfl*)> session(::dwfl_begin(&sim::kOnlyReportedFiles), ::dwfl_end);
  static Dwfl_Module* const program = ::dwfl_report_elf(session.get(), "", "/proc/self/exe", -1, base, true);
  std::vector<StackFrame> frames;
  for (const sim::SourceCall& call : sim::source_calls(program, address))
    frames.push_back({call.symbol.empty() ? call.name : demangled(call.symbol.c_str()),
                      call.line == 0 ? bare.place : fmt::format("{}:{}", without_folders(call.file), call.line)});
  if (frames.empty()) frames.push_back(bare);
  // With -g1, only the symbol has the whole name of a local function.
  if (const char* symbol = ::dwfl_module_addrname(program, address)) frames.back().function = demangled(symbol);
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
    return into.count == kMaxCalls ? _URC_END_OF_STACK : _URC_NO_REASON;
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
    for (StackFrame& frame : is_shared_library ? std::vector{bare} : frames_in_program(address, file.l_addr, bare))
      frames.push_back(std::move(frame));
  }
  return frames;
}

}  // namespace mneme::cmd
