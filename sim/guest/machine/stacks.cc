#include "sim/guest/machine/stacks.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/core/demangle.hpp>
#include <thread>

#include "core/base/printable.h"
#include "sim/guest/host/mappings.h"
#include "sim/guest/sandbox/sandbox.h"
#include "sim/run/source_calls.h"

namespace mneme::sim::guest {

namespace {

constexpr size_t kMaxFrames = 24;

struct Frame {
  std::string function;
  std::string file;  // The source file; if `line` is 0, the program or library.
  int line = 0;

  bool is_of_system() const {
    const std::string_view name = std::string_view(file).substr(file.rfind('/') + 1);
    if (function == "_start" || name == "vdso" || function.starts_with("runtime.")) return true;
    if (line == 0) return name.starts_with("libc.") || name.starts_with("libstdc++") || name.starts_with("ld-");
    return file.starts_with("/usr/") || file.starts_with("/rustc/") || file.contains("/include/c++/") ||
           file.contains("/sysdeps/") || file.contains("/nptl/");
  }
  std::string text() const {
    const std::string name = file.substr(file.rfind('/') + 1);
    return printable(line == 0 ? fmt::format("{} ({})", function, name)
                               : fmt::format("{} ({}:{})", function, name, line));
  }
};

// Strips parameters, template arguments and the symbol version from a name.
std::string short_name(std::string name) {
  constexpr std::string_view kAnonymous = "(anonymous namespace)::";
  for (size_t at; (at = name.find(kAnonymous)) != name.npos;) name.erase(at, kAnonymous.size());
  if (name.starts_with("operator()")) return "a lambda";
  if (name.starts_with("operator") || name.contains(".(")) return name;  // the latter is a method in Go
  std::string kept;
  for (int depth = 0; const char c : name) {
    if (depth == 0 && (c == '(' || c == '@')) break;
    depth += c == '<';
    if (depth == 0) kept += c;
    depth -= c == '>';
  }
  return kept;
}

std::string name_of_symbol(const char* symbol) { return short_name(boost::core::demangle(symbol)); }

class Unwinder {
 public:
  Unwinder(const HostFd& root, const Thread& thread) : tracee_(thread.tracee) {
    std::string last;
    for (const Mapping& mapping : read_mappings(tracee_.id())) {
      if (mapping.offset != 0 || !mapping.path.starts_with('/') || mapping.path == last) continue;
      last = mapping.path;
      const HostFd file = open_regular_file(root, mapping.path);
      const char* path = mapping.path.c_str();
      const int copy = ::dup(file.get());  // On success, libdw owns this descriptor.
      if (file && !::dwfl_report_elf(session_.get(), path, path, copy, mapping.begin, false)) ::close(copy);
    }
    ::dwfl_report_end(session_.get(), nullptr, nullptr);
  }

  std::vector<Frame> unwind() {
    if (!::dwfl_attach_state(session_.get(), nullptr, tracee_.id(), &kThreadCallbacks, this)) return {};
    ::dwfl_getthread_frames(session_.get(), tracee_.id(), take_frame, this);
    // The vdso and clone() have no unwind tables at their calls, but they have put nothing on the stack.
    if (steps_ == 1 && tracee_.read(registers_.rsp, &registers_.rip, sizeof registers_.rip)) {
      registers_.rsp += sizeof registers_.rip;
      --registers_.rip;
      ::dwfl_getthread_frames(session_.get(), tracee_.id(), take_frame, this);
    }
    return frames_;
  }

  std::string variable_at(uint64_t address) {
    GElf_Off offset = 0;
    GElf_Sym symbol{};
    const char* name = ::dwfl_module_addrinfo(::dwfl_addrmodule(session_.get(), address), address, &offset, &symbol,
                                              nullptr, nullptr, nullptr);
    if (!name || offset >= symbol.st_size) return "";
    return name_of_symbol(name) + (offset == 0 ? "" : fmt::format("+{}", offset));
  }

 private:
  static int take_frame(Dwfl_Frame* state, void* self) {
    Unwinder& unwinder = *static_cast<Unwinder*>(self);
    Dwarf_Addr address = 0;
    bool is_exact = false;
    if (!::dwfl_frame_pc(state, &address, &is_exact)) return DWARF_CB_ABORT;
    unwinder.add_frames(is_exact ? address : address - 1);
    return unwinder.frames_.size() < kMaxFrames && ++unwinder.steps_ < 2 * kMaxFrames ? DWARF_CB_OK : DWARF_CB_ABORT;
  }

  void add_frames(Dwarf_Addr address) {
    Dwfl_Module* module = ::dwfl_addrmodule(session_.get(), address);
    Dwarf_Addr begin = 0, end = 0;
    const char* path = ::dwfl_module_info(module, nullptr, &begin, &end, nullptr, nullptr, nullptr, nullptr);
    if (!path || address >= end) return;  // the vdso, or generated code
    const std::vector<SourceCall> calls = source_calls(module, address);
    for (const SourceCall& call : calls)
      frames_.push_back({call.name.empty() ? "?" : short_name(call.name), call.file, call.line});
    if (!calls.empty()) return;
    const char* symbol = ::dwfl_module_addrname(module, address);
    frames_.push_back({symbol ? name_of_symbol(symbol) : fmt::format("{:#x}", address - begin), path});
  }

  static bool read_word(Dwfl*, Dwarf_Addr address, Dwarf_Word* word, void* self) {
    return static_cast<Unwinder*>(self)->tracee_.read(address, word, sizeof *word);
  }

  static bool set_registers(Dwfl_Thread* thread, void* self) {
    const user_regs_struct& r = static_cast<Unwinder*>(self)->registers_;
    const Dwarf_Word numbered[] = {r.rax, r.rdx, r.rcx, r.rbx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8,
                                   r.r9,  r.r10, r.r11, r.r12, r.r13, r.r14, r.r15, r.rip};
    return ::dwfl_thread_state_registers(thread, 0, std::size(numbered), numbered);
  }

  static constexpr Dwfl_Thread_Callbacks kThreadCallbacks{
      .next_thread = [](Dwfl*, void*, void**) { return 0; },
      .get_thread = [](Dwfl*, pid_t, void* self, void** of_thread) { return *of_thread = self, true; },
      .memory_read = read_word,
      .set_initial_registers = set_registers};

  const Tracee& tracee_;
  user_regs_struct registers_ = tracee_.registers();
  const std::unique_ptr<Dwfl, void (*)(Dwfl*)> session_{::dwfl_begin(&kOnlyReportedFiles), ::dwfl_end};
  std::vector<Frame> frames_;
  size_t steps_ = 0;
};

// libdw needs more stack than a fiber has.
std::vector<Frame> frames_of(const HostFd& root, const Thread& thread) {
  std::vector<Frame> frames;
  if (thread.tracee.ended() || thread.process->program.empty()) return frames;
  std::jthread([&] { frames = Unwinder(root, thread).unwind(); }).join();
  return frames;
}

}  // namespace

std::vector<std::string> describe_stack(const HostFd& root, const Thread& thread) {
  std::vector<std::string> lines;
  for (const Frame& frame : frames_of(root, thread)) lines.push_back(frame.text());
  return lines;
}

std::vector<std::string> describe_own_stack(const HostFd& root, const Thread& thread) {
  std::vector<Frame> frames = frames_of(root, thread);
  if (!std::ranges::all_of(frames, &Frame::is_of_system)) std::erase_if(frames, std::mem_fn(&Frame::is_of_system));
  std::vector<std::string> lines;
  std::ranges::transform(frames, std::back_inserter(lines), &Frame::text);
  return lines;
}

bool has_own_frame(const HostFd& root, const Thread& thread) {
  return !std::ranges::all_of(frames_of(root, thread), &Frame::is_of_system);
}

std::string describe_place(const HostFd& root, const Thread& thread) {
  const std::vector<std::string> stack = describe_own_stack(root, thread);
  return stack.empty() ? "" : stack.front();
}

std::string describe_variable(const HostFd& root, const Thread& thread, uint64_t address) {
  std::string name;
  std::jthread([&] { name = Unwinder(root, thread).variable_at(address); }).join();
  return name.empty() ? fmt::format("the memory at {:#x}", address) : printable(name);
}

}  // namespace mneme::sim::guest
