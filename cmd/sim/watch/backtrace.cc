#include "cmd/sim/watch/backtrace.h"

#include <dlfcn.h>
#include <fmt/format.h>
#include <link.h>
#include <unistd.h>
#include <unwind.h>

#include <bit>
#include <boost/core/demangle.hpp>
#include <map>
#include <span>
#include <sstream>

#include "cmd/common/child_program.h"

namespace mneme::cmd {

namespace {

using FramesByAddress = std::map<uintptr_t, std::vector<StackFrame>>;

std::string without_folders(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// Improves the frames at `addresses` by the symbols and debug information of this program, which is loaded at `base`.
void ask_addr2line(const std::vector<uintptr_t>& addresses, uintptr_t base, FramesByAddress& frames) {
  std::vector<std::string> command = {"addr2line", "-afiC", "-e", fmt::format("/proc/{}/exe", ::getpid())};
  for (const uintptr_t address : addresses) command.push_back(fmt::format("{:#x}", address - base));
  // The output has a line with each address, and then two lines for each function: its name, and FILE:LINE.
  std::istringstream lines(output_of(command).value_or(""));
  std::string function;
  std::getline(lines, function);
  for (const uintptr_t address : addresses) {
    std::vector<StackFrame> named;
    for (std::string place;
         std::getline(lines, function) && !function.starts_with("0x") && std::getline(lines, place);) {
      place = without_folders(place.substr(0, place.find(" (discriminator")));
      const bool has_line = !place.ends_with(":?") && !place.ends_with(":0");
      if (function != "??") named.push_back({function, has_line ? place : frames[address].front().place});
    }
    if (!named.empty()) frames[address] = std::move(named);
  }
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
  static FramesByAddress known;  // many seeds crash with the same stack
  const std::span calls(backtrace.calls.data(), backtrace.count);
  std::vector<uintptr_t> in_program;
  uintptr_t base = 0;
  for (const uintptr_t address : calls) {
    Dl_info symbol{};
    void* found = nullptr;
    if (known.contains(address) || !::dladdr1(std::bit_cast<void*>(address), &symbol, &found, RTLD_DL_LINKMAP))
      continue;
    const auto& file = *static_cast<const link_map*>(found);
    known[address] = {{symbol.dli_sname ? boost::core::demangle(symbol.dli_sname) : "",
                       fmt::format("{}+{:#x}", without_folders(symbol.dli_fname), address - file.l_addr)}};
    if (file.l_name[0] != '\0') continue;  // a shared library
    in_program.push_back(address);
    base = file.l_addr;
  }
  if (!in_program.empty()) ask_addr2line(in_program, base, known);
  std::vector<StackFrame> frames;
  for (const uintptr_t address : calls) frames.insert(frames.end(), known[address].begin(), known[address].end());
  return frames;
}

}  // namespace mneme::cmd
