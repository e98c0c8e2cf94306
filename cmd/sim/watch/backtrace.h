// A stack trace. A process that is about to end records the addresses, and its parent resolves them to names.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

namespace mneme::cmd {

struct Backtrace {
  static constexpr size_t kMaxCalls = 48;

  // Records the current stack, from the call that returns to `from` or from the code that a signal has interrupted.
  // Allocates nothing. If a damaged stack ends the process meanwhile, the calls so far are valid.
  void record(const void* from = nullptr);

  std::array<uintptr_t, kMaxCalls> calls{};  // an address in each calling instruction, the innermost first
  size_t count = 0;
};

struct StackFrame {
  std::string function;  // empty: unknown
  std::string place;     // "server.cc:42", or without debug information "libc.so.6+0x8aeec"
};

// Names the calls, also those that were inlined. In shared libraries, only exported functions get names.
std::vector<StackFrame> frames_of(const Backtrace& backtrace);

}  // namespace mneme::cmd
