// The bounds on the size of one command, and the error replies that name them.
#pragma once

#include <string>

#include "core/store/limits.h"

namespace mneme::protocol {

// The defaults are the bounds of a command that fits into one log entry.
struct CommandBounds {
  size_t args = limits::kMaxCommandArgs;
  size_t bytes = limits::kMaxCommandBytes;       // The max size of all arguments together.
  size_t string_bytes = limits::kMaxValueBytes;  // The max size of one argument.
  bool has_long_elements = false;                // otherwise only commands on strings may exceed limits::kMaxValueBytes

  std::string argument_too_long() const {
    return "ERR string exceeds maximum allowed size (proto-max-bulk-len) of " + std::to_string(string_bytes) + " bytes";
  }
  std::string command_too_long() const { return exceeds(bytes) + " bytes" + remedy(); }
  std::string too_many_arguments() const { return exceeds(args) + " arguments" + remedy(); }

 private:
  static std::string exceeds(size_t bound) {
    return "ERR command exceeds maximum allowed size of " + std::to_string(bound);
  }
  // Scripts in old logs may have stored the texts of the default bounds.
  const char* remedy() const { return args > limits::kMaxCommandArgs ? "; send several smaller ones" : ""; }
};

inline constexpr CommandBounds kLargestCommand{limits::kMaxLargeCommandArgs, limits::kMaxLargeCommandBytes,
                                               limits::kMaxArgumentBytes, /*has_long_elements=*/true};
// The bounds without Rules::long_elements.
inline constexpr CommandBounds kLargestOldCommand{limits::kMaxLargeCommandArgs, limits::kMaxArgumentBytes,
                                                  limits::kMaxArgumentBytes};

}  // namespace mneme::protocol
